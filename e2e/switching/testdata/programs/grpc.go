package main

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// serveGRPC answers /matrix.Release/Name until ctx ends, and then stops gracefully.
func serveGRPC(ctx context.Context, ln net.Listener) error {
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "matrix.Release",
		Methods:     []grpc.MethodDesc{{MethodName: "Name", Handler: name}},
	}, nil)
	context.AfterFunc(ctx, server.GracefulStop)
	return server.Serve(ln) // returns when GracefulStop has finished
}

func name(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	if err := decode(new(emptypb.Empty)); err != nil {
		return nil, err
	}
	time.Sleep(workTime)
	if release == "bad" {
		return nil, status.Error(codes.Internal, release)
	}
	return wrapperspb.String(release), nil
}

func checkGRPC(address string) error {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return conn.Invoke(ctx, "/matrix.Release/Name", new(emptypb.Empty), new(wrapperspb.StringValue))
}
