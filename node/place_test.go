package node

import (
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAMoveWaitsForItsOwnGossipPort(t *testing.T) {
	held, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tries := 0
	open := func() (*membership.Pool, error) {
		tries++
		return membership.Start(membership.Config{
			Cluster: "c", Cell: "c1", Node: starling.Node{Name: "m1", Region: "r1"}, Bind: held.Addr().String(), Plaintext: true, Logger: slog.New(slog.DiscardHandler),
		})
	}
	if _, err := reopenPort(t.Context(), 2, open); !errors.Is(err, syscall.EADDRINUSE) || tries != 3 {
		t.Fatalf("%d tries: %v", tries, err)
	}
	if err := held.Close(); err != nil {
		t.Fatal(err)
	}
	tries = 0
	if _, err := reopenPort(t.Context(), 2, func() (*membership.Pool, error) {
		tries++
		return nil, map[int]error{1: syscall.EADDRINUSE, 2: syscall.EPERM}[tries]
	}); !errors.Is(err, syscall.EPERM) || tries != 2 {
		t.Errorf("%d tries: %v", tries, err)
	}
}
