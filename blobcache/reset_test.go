package blobcache

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type resetConn struct{ net.Conn }

func (resetConn) Write([]byte) (int, error) {
	return 0, errors.Join(starling.ErrUnavailable, syscall.ECONNRESET)
}

func TestRequestIsRepeatedOnceAfterAReset(t *testing.T) {
	w := newNetwork(t, false)
	s := openStore(t, t.TempDir(), 64<<20)
	defer s.Close()
	defer w.serve("c", NewServer(ServerConfig{Region: "eu", Source: s, Store: s, Logger: quiet()}))()
	for resets, want := range map[int]error{1: nil, 2: starling.ErrUnavailable} {
		dial, dials := w.Dialer(identity("eu", "w", starling.RoleWorker)), 0
		client := NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			if dials++; err == nil && dials <= resets {
				conn = resetConn{conn}
			}
			return conn, err
		})
		if _, err := client.Has(t.Context(), "c", []starling.Digest{{1}}); !errors.Is(err, want) || dials != 2 {
			t.Errorf("%d resets: %v after %d dials", resets, err, dials)
		}
		client.Close()
	}
}
