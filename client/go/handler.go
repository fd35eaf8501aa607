package assent

import (
	"context"
	"maps"
	"net/http"
	"path"
	"strings"
)

// Handler serves the callbacks of the service's steps, and lets the requests for next join their callers'
// transactions. Put it outside the application's authentication, because callbacks are signed instead.
//
// The handler of a joined request must finish its steps before it writes its status.
func (s *Service[Tx]) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(traceHeaders[0]) != "" {
			r = r.WithContext(context.WithValue(r.Context(), traceKey{}, r.Header))
		}
		if folder, name := path.Split(r.URL.Path); r.Method == http.MethodPost && strings.HasSuffix(folder, callbackPath) {
			s.serveCallback(w, r, name)
		} else if r.Header.Get(transactionHeader) == "" {
			next.ServeHTTP(w, r)
		} else if joined, refusal := s.join(r.Context(), r.Header, s.listRequestLines(r)); refusal != nil {
			w.Header().Set(refusalHeader, refusal.Message)
			http.Error(w, refusal.Message, refusal.Status)
		} else if joined == nil {
			next.ServeHTTP(w, r)
		} else {
			defer joined.Close()
			voter := &votingWriter{ResponseWriter: w, joined: joined, style: findStyle(r.Header)}
			joined.acceptsInterceptor = voter.style != statusInHeader
			next.ServeHTTP(voter, r.WithContext(joined.Context))
			voter.finish()
		}
	})
}

// listTargets also has the path of the service's URL before the target, because a proxy may have removed it.
func (c *Client) listTargets(r *http.Request) []string {
	if base, err := parseBaseURL(c.config.URL); err == nil && base.Path != "" {
		return []string{r.RequestURI, base.EscapedPath() + r.RequestURI}
	}
	return []string{r.RequestURI}
}

func (c *Client) listRequestLines(r *http.Request) (lines []requestLine) {
	for _, target := range c.listTargets(r) {
		lines = append(lines, requestLine{r.Method, target})
	}
	// An interceptor signs the name of the procedure, wherever that is mounted, and also if Connect uses GET.
	if findStyle(r.Header) != statusInHeader || r.Header.Get("Connect-Protocol-Version") != "" || strings.Contains(r.URL.RawQuery, "connect=v1") {
		service, procedure := path.Split(r.URL.Path)
		lines = append(lines, requestLine{http.MethodPost, "/" + path.Base(service) + "/" + procedure})
	}
	return lines
}

// style says where a protocol has the status that its client gets.
type style int

const (
	statusInHeader  style = iota
	statusInTrailer       // gRPC
	statusInBody          // gRPC-Web, and the streams of Connect
)

func findStyle(request http.Header) style {
	switch kind := request.Get("Content-Type"); {
	case strings.HasPrefix(kind, "application/grpc-web") || strings.HasPrefix(kind, "application/connect+"):
		return statusInBody
	case strings.HasPrefix(kind, "application/grpc"):
		return statusInTrailer
	}
	return statusInHeader
}

// translateGRPCStatus returns the status of HTTP that counts for the vote.
func translateGRPCStatus(code string) int {
	switch code {
	case "0":
		return http.StatusOK
	case "5":
		return http.StatusNotFound
	}
	return http.StatusInternalServerError
}

// votingWriter adds the vote to the response of a joined request.
type votingWriter struct {
	http.ResponseWriter
	joined     *JoinedRequest
	style      style
	hasVoted   bool
	hasStatus  bool
	isReplaced bool // by an error, so the handler's body is dropped
}

// vote sets the headers for that status.
func (w *votingWriter) vote(status int) *Refusal {
	header := w.Header()
	if !w.hasVoted {
		w.hasVoted = true
		w.joined.readForwarded(status, header)
	}
	isUnreadable := w.style != statusInHeader && isSuccess(status) && w.joined.t.read().mayHaveBegun
	if isUnreadable {
		status = http.StatusInternalServerError
	}
	vote, refusal := w.joined.Vote(status)
	for _, name := range responseHeaders {
		delete(header, name)
	}
	if maps.Copy(header, vote); isUnreadable {
		header.Set(refusalHeader, "the status of this protocol is in its body, so its steps need the library's interceptor")
	}
	return refusal
}

func (w *votingWriter) WriteHeader(status int) {
	if w.hasStatus {
		return
	}
	w.hasStatus = status >= http.StatusOK
	if w.hasStatus && !w.joined.hasInterceptor && (w.style != statusInTrailer || status != http.StatusOK) {
		if refusal := w.vote(status); refusal != nil {
			w.isReplaced = true
			w.Header().Del("Content-Length")
			w.Header().Del("Content-Encoding")
			http.Error(w.ResponseWriter, refusal.Message, refusal.Status)
			return
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

// finish follows the handler. If that has written nothing, a framework around this middleware may still write a
// status, as Echo does for an error. So the vote is only prepared for the default status.
func (w *votingWriter) finish() {
	switch {
	case w.joined.hasInterceptor:
	case w.style == statusInTrailer && !w.hasVoted:
		w.voteInTrailers()
	case !w.hasStatus:
		_, isWrapped := w.ResponseWriter.(interface{ Unwrap() http.ResponseWriter })
		if w.vote(http.StatusOK) != nil && !isWrapped {
			w.WriteHeader(http.StatusOK)
		}
	}
}

func (w *votingWriter) voteInTrailers() {
	header, prefix := w.Header(), http.TrailerPrefix
	if header.Get("Grpc-Status") != "" { // declared as a trailer, or sent without a body
		prefix = ""
	}
	vote, refusal := w.joined.Vote(translateGRPCStatus(header.Get(prefix + "Grpc-Status")))
	if refusal != nil {
		const aborted = "10"
		header.Set(prefix+"Grpc-Status", aborted)
		header.Set(prefix+"Grpc-Message", refusal.Message)
	}
	for name, values := range vote {
		header[http.TrailerPrefix+name] = values
	}
}

func (w *votingWriter) Write(data []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.isReplaced {
		return len(data), nil
	}
	return w.ResponseWriter.Write(data)
}

func (w *votingWriter) Flush() {
	w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *votingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
