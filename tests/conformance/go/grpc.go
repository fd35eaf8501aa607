//go:build grpc

package main

import (
	"context"
	"io"
	"log"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"assent"
	"assent/assentgrpc"
)

// describeGRPC stands for generated code. The stream sends a message before its steps.
func describeGRPC(work rpc) *grpc.ServiceDesc {
	unary := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		var actions wrapperspb.StringValue
		if err := decode(&actions); err != nil {
			return nil, err
		}
		return intercept(ctx, &actions, &grpc.UnaryServerInfo{FullMethod: "/shop.Shop/Work"}, func(ctx context.Context, _ any) (any, error) {
			return &actions, work(ctx, actions.Value)
		})
	}
	streaming := func(_ any, stream grpc.ServerStream) error {
		var actions wrapperspb.StringValue
		if err := stream.RecvMsg(&actions); err != nil {
			return err
		}
		if err := stream.SendMsg(&actions); err != nil {
			return err
		}
		return work(stream.Context(), actions.Value)
	}
	return &grpc.ServiceDesc{ServiceName: "shop.Shop", Methods: []grpc.MethodDesc{{MethodName: "Work", Handler: unary}},
		Streams: []grpc.StreamDesc{{StreamName: "Watch", Handler: streaming, ServerStreams: true}}}
}

func watchGRPC(ctx context.Context, conn *grpc.ClientConn, actions string) error {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/shop.Shop/Watch")
	if err == nil {
		err = stream.SendMsg(wrapperspb.String(actions))
	}
	for err == nil {
		err = stream.RecvMsg(new(wrapperspb.StringValue))
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// The calls are unary and streams in turn.
func init() {
	startRPC = func(client *assent.Client, listener net.Listener, work rpc) rpc {
		server := grpc.NewServer(grpc.ChainUnaryInterceptor(assentgrpc.UnaryServerInterceptor(client)),
			grpc.ChainStreamInterceptor(assentgrpc.StreamServerInterceptor(client)))
		server.RegisterService(describeGRPC(work), nil)
		go func() { log.Fatal(server.Serve(listener)) }()
		conn := must(grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithChainUnaryInterceptor(assentgrpc.UnaryClientInterceptor(client)),
			grpc.WithChainStreamInterceptor(assentgrpc.StreamClientInterceptor(client))))
		var calls atomic.Int32
		return func(ctx context.Context, actions string) error {
			if calls.Add(1)%2 == 0 {
				return watchGRPC(ctx, conn, actions)
			}
			return conn.Invoke(ctx, "/shop.Shop/Work", wrapperspb.String(actions), new(wrapperspb.StringValue))
		}
	}
}
