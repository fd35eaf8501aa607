package assent

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

type joiningTransport struct {
	client   *Client
	base     http.RoundTripper
	services []*url.URL
}

// Transport returns a transport whose requests below the given URLs join the transaction of their context. Other
// requests pass unchanged. If base is nil, it is http.DefaultTransport.
//
// A failed request prevents the commit, unless its service reports that it has run no step. Send a request that never
// runs a step, such as a search, with the context of [Outside].
//
// An http.Client follows a redirect as usual. The new request carries the transaction only if its URL is listed too.
func (c *Client) Transport(base http.RoundTripper, services ...string) (http.RoundTripper, error) {
	if len(c.config.Keys) == 0 && !testing.Testing() { // assenttest gives the key later
		return nil, errNoKey
	}
	if base == nil {
		base = http.DefaultTransport
	}
	transport := &joiningTransport{client: c, base: base}
	for _, service := range services {
		parsed, err := parseBaseURL(service)
		if err != nil {
			return nil, err
		}
		transport.services = append(transport.services, parsed)
	}
	return transport, nil
}

func findOrigin(u *url.URL) string {
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
}

func (j *joiningTransport) isListed(target *url.URL) bool {
	for _, service := range j.services {
		if findOrigin(target) == findOrigin(service) && strings.HasPrefix(target.Path+"/", service.Path+"/") {
			return true
		}
	}
	return false
}

func (j *joiningTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if findTransaction(r.Context()) == nil || !j.isListed(r.URL) {
		return j.base.RoundTrip(r)
	}
	invitation, err := j.client.Invite(r.Context(), cmp.Or(r.Method, http.MethodGet), r.URL.RequestURI())
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	invited := r.Clone(invitation.Context) // a copy, so the headers follow no redirect
	for _, name := range ListRequestHeaders() {
		delete(invited.Header, name)
	}
	maps.Copy(invited.Header, invitation.Header)
	response, err := j.base.RoundTrip(invited)
	if err != nil {
		invitation.settle(0, nil, err)
		invitation.cancel()
		return nil, err
	}
	response.Request = r
	if findStyle(r.Header) != statusInTrailer || response.StatusCode != http.StatusOK {
		invitation.settle(response.StatusCode, response.Header, nil)
	}
	if response.StatusCode != http.StatusSwitchingProtocols { // whose body is also a writer
		response.Body = &joinedBody{response.Body, response, invitation}
	}
	return response, nil
}

// joinedBody ends its invitation. Only a response of gRPC still lacks its vote then.
type joinedBody struct {
	io.ReadCloser
	response   *http.Response
	invitation *Invitation
}

func (b *joinedBody) Read(data []byte) (int, error) {
	count, err := b.ReadCloser.Read(data)
	if err == io.EOF {
		b.readTrailers(b.response.Trailer)
	}
	return count, err
}

func (b *joinedBody) readTrailers(trailer http.Header) {
	if trailer.Get("Grpc-Status") == "" { // a response without a message may have only headers
		trailer = b.response.Header
	}
	b.invitation.settle(translateGRPCStatus(trailer.Get("Grpc-Status")), trailer, nil)
}

func (b *joinedBody) Close() error {
	defer b.invitation.cancel()
	b.readTrailers(nil)
	return b.ReadCloser.Close()
}
