// Package assentconnect lets the calls of Connect join transactions, in each of its protocols.
//
// It is for version 2 of Connect. Without interceptors, as with version 1, the service's Handler and Transport join the
// calls of gRPC and the unary calls of Connect. A step in a call of gRPC-Web or in a stream of Connect then rolls back.
package assentconnect

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"assent"
)

func convertHeaders(parts ...*connect.Header) http.Header {
	header := http.Header{}
	for _, part := range parts {
		for name, values := range part.All() {
			header[name] = slices.Concat(header[name], values)
		}
	}
	return header
}

func translateError(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case connect.CodeOf(err) == connect.CodeNotFound:
		return http.StatusNotFound
	}
	return http.StatusInternalServerError
}

func translateRefusal(refusal *assent.Refusal) error {
	code := connect.CodeAborted
	switch refusal.Status {
	case http.StatusBadRequest:
		code = connect.CodeInvalidArgument
	case http.StatusForbidden:
		code = connect.CodePermissionDenied
	}
	return connect.NewError(code, refusal.Message)
}

// ServerInterceptor lets calls join their callers' transactions. Put it first, so that it sees the final status.
func ServerInterceptor(client *assent.Client) connect.ServerInterceptor {
	return func(next connect.ServerFunc) connect.ServerFunc {
		return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
			info, _ := connect.CallInfoForServerContext(ctx)
			joined, refusal := client.Join(ctx, convertHeaders(info.RequestHeader()), http.MethodPost, spec.Procedure)
			if refusal != nil {
				return translateRefusal(refusal)
			} else if joined == nil {
				return next(ctx, spec, stream)
			}
			defer joined.Close()
			held := &heldStream{ServerStream: stream}
			if spec.StreamType == connect.StreamTypeUnary {
				stream = held
			}
			err := next(joined.Context, spec, stream)
			vote, refusal := joined.Vote(translateError(err))
			for name, values := range vote {
				info.ResponseTrailer().SetValues(name, values)
			}
			if refusal != nil {
				return translateRefusal(refusal)
			} else if err == nil && held.reply != nil {
				return held.ServerStream.Send(held.reply)
			}
			return err
		}
	}
}

// heldStream keeps the reply of a unary call until the vote, because Connect sends the trailers with it.
type heldStream struct {
	connect.ServerStream
	reply any
}

func (s *heldStream) Send(reply any) error {
	s.reply = reply
	return nil
}

// ClientInterceptor lets each call join the transaction of its context, which commits only if its streams have been
// read to their ends. Over HTTP, use it with NewTransport.
func ClientInterceptor(client *assent.Client) connect.ClientInterceptor {
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			info, _ := connect.CallInfoForClientContext(ctx)
			for _, name := range assent.ListRequestHeaders() { // the application may use its CallInfo again
				info.RequestHeader().Delete(name)
			}
			invitation, err := client.Invite(ctx, http.MethodPost, spec.Procedure)
			if err != nil {
				return nil, err
			} else if invitation == nil {
				return next(ctx, spec)
			}
			for name, values := range invitation.Header {
				info.RequestHeader().SetValues(name, values)
			}
			stream, err := next(invitation.Context, spec)
			if err != nil {
				invitation.End(translateError(err), nil)
				return nil, err
			}
			return clientStream{stream, info, invitation, spec.StreamType&connect.StreamTypeServer == 0}, nil
		}
	}
}

type clientStream struct {
	connect.ClientStream
	info        *connect.CallInfo
	invitation  *assent.Invitation
	hasOneReply bool
}

func (s clientStream) Receive(message any) error {
	err := s.ClientStream.Receive(message)
	if _, isStatus := errors.AsType[*connect.Error](err); errors.Is(err, io.EOF) && !isStatus {
		s.invitation.End(http.StatusOK, convertHeaders(s.info.ResponseHeader(), s.info.ResponseTrailer()))
	} else if err != nil || s.hasOneReply {
		s.invitation.End(translateError(err), convertHeaders(s.info.ResponseHeader(), s.info.ResponseTrailer()))
	}
	return err
}

func (s clientStream) Close() error {
	defer s.invitation.End(http.StatusInternalServerError, nil)
	return s.ClientStream.Close()
}

// NewTransport is that of connecthttp, but the calls within a transaction follow no redirect, which would take
// their signed headers elsewhere.
func NewTransport(httpClient *http.Client, baseURL string, options ...connecthttp.Option) connect.Transport {
	return connecthttp.NewTransport(confinedClient{httpClient}, baseURL, options...)
}

type confinedClient struct{ client *http.Client }

func (c confinedClient) Do(request *http.Request) (*http.Response, error) {
	client := *c.client
	if request.Header.Get("Assent-Transaction") != "" {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return client.Do(request)
}
