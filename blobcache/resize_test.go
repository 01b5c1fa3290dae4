package blobcache

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestResizeKeepsWhatIsPinned(t *testing.T) {
	const chunk = 64 << 10
	s, err := OpenStore(t.TempDir(), starling.MaxChunkBytes, quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	pinned, first := chunkOf(t, 1, chunk)
	loose, second := chunkOf(t, 2, chunk)
	s.Pin(starling.DigestOf(nil), []starling.Digest{pinned})
	if err := errors.Join(s.Put(t.Context(), pinned, first), s.Put(t.Context(), loose, second), s.Resize(chunk/2)); err != nil {
		t.Fatal(err)
	}
	if _, ok := s.Stat(pinned); !ok || s.Usage().Blobs != 1 {
		t.Errorf("pinned is there: %v, %+v", ok, s.Usage())
	}
	if err := s.Put(t.Context(), loose, second); !errors.Is(err, ErrFull) {
		t.Errorf("above its size: %v", err)
	}
	if err := errors.Join(s.Resize(3*chunk), s.Put(t.Context(), loose, second)); err != nil {
		t.Error(err)
	}
}

func TestCapComesAndGoes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		e := NewEgress(0, 0)
		takes := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if err := e.Limit().write(t.Context(), near, make([]byte, 4<<20)); err != nil || time.Since(began).Round(time.Second) != want {
				t.Errorf("took %s, want %s: %v", time.Since(began), want, err)
			}
		}
		takes(0)
		e.Set(0, 1<<20)
		takes(4 * time.Second)
		time.AfterFunc(time.Second, func() { e.Set(0, 0) })
		takes(time.Second)
	})
}
