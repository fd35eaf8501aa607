// Package assentgrpc lets the calls of grpc-go join transactions.
package assentgrpc

import (
	"context"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"assent"
)

func convertMetadata(parts ...metadata.MD) http.Header {
	header := http.Header{}
	for name, values := range metadata.Join(parts...) {
		header[http.CanonicalHeaderKey(name)] = values
	}
	return header
}

func convertHeader(header http.Header) metadata.MD {
	converted := metadata.MD{}
	for name, values := range header {
		converted.Set(name, values...)
	}
	return converted
}

func translateError(err error) int {
	switch status.Code(err) {
	case codes.OK:
		return http.StatusOK
	case codes.NotFound:
		return http.StatusNotFound
	}
	return http.StatusInternalServerError
}

func translateRefusal(refusal *assent.Refusal) error {
	code := codes.Aborted
	switch refusal.Status {
	case http.StatusBadRequest:
		code = codes.InvalidArgument
	case http.StatusForbidden:
		code = codes.PermissionDenied
	}
	return status.Error(code, refusal.Message)
}

func serve(ctx context.Context, client *assent.Client, method string, handle func(context.Context) error) error {
	incoming, _ := metadata.FromIncomingContext(ctx)
	joined, refusal := client.Join(ctx, convertMetadata(incoming), http.MethodPost, method)
	if refusal != nil {
		return translateRefusal(refusal)
	} else if joined == nil {
		return handle(ctx)
	}
	defer joined.Close()
	err := handle(joined.Context)
	vote, refusal := joined.Vote(translateError(err))
	_ = grpc.SetTrailer(ctx, convertHeader(vote)) // without it, the caller rolls back
	if refusal != nil {
		return translateRefusal(refusal)
	}
	return err
}

// UnaryServerInterceptor lets calls join their callers' transactions. Put it first in the chain, so that it sees the
// final status.
func UnaryServerInterceptor(client *assent.Client) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (response any, err error) {
		err = serve(ctx, client, info.FullMethod, func(ctx context.Context) (err error) {
			response, err = next(ctx, request)
			return err
		})
		return response, err
	}
}

type serverStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s serverStream) Context() context.Context { return s.ctx }

// StreamServerInterceptor is UnaryServerInterceptor for streams, which may run steps until they end.
func StreamServerInterceptor(client *assent.Client) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		return serve(stream.Context(), client, info.FullMethod, func(ctx context.Context) error {
			return next(server, serverStream{stream, ctx})
		})
	}
}

// attach replaces the headers of the library that a handler may have copied from its own call.
func attach(invitation *assent.Invitation) context.Context {
	outgoing, _ := metadata.FromOutgoingContext(invitation.Context)
	for _, name := range assent.ListRequestHeaders() {
		outgoing.Delete(name)
	}
	return metadata.NewOutgoingContext(invitation.Context, metadata.Join(outgoing, convertHeader(invitation.Header)))
}

// UnaryClientInterceptor lets each call of a connection join the transaction of its context.
func UnaryClientInterceptor(client *assent.Client) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, options ...grpc.CallOption) error {
		invitation, err := client.Invite(ctx, http.MethodPost, method)
		if err != nil {
			return err
		} else if invitation == nil {
			return next(ctx, method, request, reply, conn, options...)
		}
		var trailer metadata.MD
		err = next(attach(invitation), method, request, reply, conn, append([]grpc.CallOption{grpc.Trailer(&trailer)}, options...)...)
		invitation.End(translateError(err), convertMetadata(trailer))
		return err
	}
}

type clientStream struct {
	grpc.ClientStream
	invitation  *assent.Invitation
	hasOneReply bool
}

func (s clientStream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err == io.EOF {
		s.invitation.End(http.StatusOK, convertMetadata(s.Trailer()))
	} else if err != nil || s.hasOneReply {
		s.invitation.End(translateError(err), convertMetadata(s.Trailer()))
	}
	return err
}

// StreamClientInterceptor is UnaryClientInterceptor for streams. A transaction commits only if its streams have been
// read to their ends.
func StreamClientInterceptor(client *assent.Client) grpc.StreamClientInterceptor {
	return func(ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		invitation, err := client.Invite(ctx, http.MethodPost, method)
		if err != nil {
			return nil, err
		} else if invitation == nil {
			return next(ctx, kind, conn, method, options...)
		}
		stream, err := next(attach(invitation), kind, conn, method, options...)
		if err != nil {
			invitation.End(translateError(err), nil)
			return nil, err
		}
		return clientStream{stream, invitation, !kind.ServerStreams}, nil
	}
}
