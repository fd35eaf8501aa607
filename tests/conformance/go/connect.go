//go:build connect

package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync/atomic"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"assent"
	"assent/assentconnect"
)

var (
	workSpec  = connect.Spec{Procedure: "/shop.Shop/Work"}
	watchSpec = connect.Spec{Procedure: "/shop.Shop/Watch", StreamType: connect.StreamTypeServer}
)

// makeConnectHandler stands for generated code. The stream sends its message before its steps.
func makeConnectHandler(work rpc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		var actions wrapperspb.StringValue
		if err := stream.Receive(&actions); err != nil {
			return err
		}
		if spec.StreamType == connect.StreamTypeServer {
			return errors.Join(stream.Send(&actions), work(ctx, actions.Value))
		}
		if err := work(ctx, actions.Value); err != nil {
			return err
		}
		return stream.Send(&actions)
	}
}

func watchConnect(ctx context.Context, client *connect.Client, actions string) error {
	stream, err := client.CallServerStream(ctx, watchSpec, wrapperspb.String(actions))
	for err == nil {
		err = stream.Receive(new(wrapperspb.StringValue))
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// The calls take turns between unary ones and streams, and between two protocols.
func init() {
	startRPC = func(client *assent.Client, listener net.Listener, work rpc) rpc {
		server, mux := connect.NewServer(assentconnect.ServerInterceptor(client)), http.NewServeMux()
		server.Register(connect.Method{Spec: workSpec, Handler: makeConnectHandler(work)}, connect.Method{Spec: watchSpec, Handler: makeConnectHandler(work)})
		connecthttp.Mount(mux, server)
		go func() { log.Fatal(http.Serve(listener, mux)) }()
		var calls atomic.Int32
		return func(ctx context.Context, actions string) error {
			turn := calls.Add(1)
			var options []connecthttp.Option
			if turn%4 > 1 {
				options = append(options, connecthttp.WithGRPCWeb())
			}
			transport := assentconnect.NewTransport(http.DefaultClient, "http://"+listener.Addr().String(), options...)
			caller := connect.NewClient(transport, assentconnect.ClientInterceptor(client))
			if turn%2 == 0 {
				return watchConnect(ctx, caller, actions)
			}
			return caller.CallUnary(ctx, workSpec, wrapperspb.String(actions), new(wrapperspb.StringValue))
		}
	}
}
