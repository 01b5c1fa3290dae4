package main

import (
	"context"
	"encoding/json"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

type page struct{ Status, MS int64 }

// pageServer serves behaviour.json, which e2e/verdicts/releases_test.go describes.
type pageServer struct {
	Version, RefusedHost       string
	Health                     page
	Pages, ColdPages           map[string]page
	BlockedMS, ColdMS, CrashMS int64

	mu         sync.Mutex
	firstVisit time.Time
}

func servePages(ctx context.Context, ln net.Listener) error {
	text, err := os.ReadFile("behaviour.json")
	if err != nil {
		return err
	}
	var s pageServer
	if err := json.Unmarshal(text, &s); err != nil {
		return err
	}
	if s.CrashMS > 0 {
		time.AfterFunc(time.Duration(s.CrashMS)*time.Millisecond, func() { log.Fatal("crashed") })
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(s.handle))
	context.AfterFunc(ctx, server.GracefulStop)
	return server.Serve(ln)
}

func (s *pageServer) pageOf(ctx context.Context) page {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, ":authority"), s.RefusedHost) {
		return page{Status: 400}
	}
	if metadata.ValueFromIncomingContext(ctx, "cookie") == nil {
		return s.Health
	}
	if s.firstVisit.IsZero() {
		s.firstVisit = time.Now()
		time.Sleep(time.Duration(s.BlockedMS) * time.Millisecond)
	}
	method, _ := grpc.Method(ctx)
	if time.Since(s.firstVisit).Milliseconds() < s.ColdMS {
		return s.ColdPages[method]
	}
	return s.Pages[method]
}

// handle reads no message, because HAProxy's checks send none.
func (s *pageServer) handle(_ any, stream grpc.ServerStream) error {
	p := s.pageOf(stream.Context())
	time.Sleep(time.Duration(p.MS*(800+rand.Int64N(400))) * time.Microsecond)
	version := metadata.Pairs("version", s.Version)
	if code, failed := map[int64]codes.Code{400: codes.InvalidArgument, 404: codes.NotFound, 500: codes.Internal}[p.Status]; failed {
		stream.SetTrailer(version)
		return status.Error(code, code.String())
	}
	if err := stream.SetHeader(version); err != nil {
		return err
	}
	return stream.SendMsg(new(emptypb.Empty))
}
