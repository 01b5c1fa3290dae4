package blobcache

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func smallDisk(t *testing.T, options string) string {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, options); err != nil {
		t.Skipf("cannot mount a small file system here: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func freeMiB(t *testing.T, dir string) int {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	return int(st.Bavail * uint64(st.Bsize) >> 20)
}

// pushMiB stores an artifact of one chunk, under that chunk's digest.
func pushMiB(t *testing.T, s *DiskStore, seed int) starling.Digest {
	d := putMiB(t, s, seed, 1)[0]
	if err := s.PutManifest(t.Context(), d, []byte("envelope")); err != nil {
		t.Fatal(err)
	}
	return d
}

func deployMiB(t *testing.T, s *DiskStore, seed int) starling.Digest {
	d := pushMiB(t, s, seed)
	s.Pin(d, []starling.Digest{d})
	s.Pin(d, nil)
	return d
}

func TestEvictionFollowsTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		disk    string
		store   func(*testing.T, *DiskStore, int) starling.Digest
		freeMiB int
	}{
		"replaced releases": {"size=33m", deployMiB, 10},
		"recent pushes":     {"size=33m", pushMiB, 2},
		"few inodes":        {"size=1g,nr_inodes=290", deployMiB, 900},
	} {
		t.Run(name, func(t *testing.T) {
			dir := smallDisk(t, c.disk)
			s := openStore(t, dir, 100<<30)
			defer s.Close()
			running := pushMiB(t, s, 0)
			s.Pin(running, []starling.Digest{running})
			previous := running
			for i := 1; i < 50; i++ {
				d := c.store(t, s, i)
				if free := freeMiB(t, dir); free < c.freeMiB || !s.Holds(running) || !s.Holds(previous) {
					t.Fatalf("after %d artifacts: %d MiB are free; running: %t, previous: %t", i, free, s.Holds(running), s.Holds(previous))
				}
				previous = d
			}
		})
	}
}

func TestLargeUploadUsesTheReserveAndDoesNotEvictItself(t *testing.T) {
	dir := smallDisk(t, "size=33m")
	s := openStore(t, dir, 100<<30)
	defer s.Close()
	deployMiB(t, s, 100)
	upload := putMiB(t, s, 0, 30)
	d, data := chunkOf(t, 99, 2<<20)
	if err := errors.Join(s.Trim(), s.Put(t.Context(), d, data)); !errors.Is(err, ErrFull) || !s.Holds(upload[0]) || freeMiB(t, dir) < 2 {
		t.Errorf("%v; the first chunk is held: %t; %d MiB are free", err, s.Holds(upload[0]), freeMiB(t, dir))
	}
}

func TestTrimMakesRoomForOtherPrograms(t *testing.T) {
	dir := smallDisk(t, "size=33m")
	s := openStore(t, dir, 100<<30)
	defer s.Close()
	for i := range 20 {
		deployMiB(t, s, i)
	}
	resume := s.SuspendEviction()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "raft"), make([]byte, 12<<20), 0o600), s.Trim()); err != nil || freeMiB(t, dir) > 0 {
		t.Fatalf("before the pins are known: %d MiB are free: %v", freeMiB(t, dir), err)
	}
	resume()
	if err := s.Trim(); err != nil || freeMiB(t, dir) != 7 {
		t.Errorf("%d MiB are free, want a third of 21: %v", freeMiB(t, dir), err)
	}
}

func TestProbeDoesNotProtectChunks(t *testing.T) {
	s := openStore(t, t.TempDir(), 64<<20)
	defer s.Close()
	d, n, began := pushMiB(t, s, 0), newNetwork(t, false), time.Now()
	n.serve("cache", NewServer(ServerConfig{Region: "us", Source: s, Store: s, Logger: quiet()}))
	m := &starling.Manifest{Chunks: []starling.Chunk{{Digest: d}}}
	p := Prober{
		Client: n.client(starling.Identity{Region: "us", Name: "s1", Roles: []starling.Role{starling.RoleServer}}),
		Verify: func([]byte, starling.Digest) (*starling.Manifest, error) { return m, nil },
	}
	if ok, err := p.Complete(t.Context(), []string{"down", "cache"}, d); !ok || err != nil {
		t.Errorf("a complete artifact: %t, %v", ok, err)
	}
	m.Chunks = append(m.Chunks, starling.Chunk{Digest: starling.Digest{1}})
	if ok, err := p.Complete(t.Context(), []string{"cache"}, d); ok || err != nil {
		t.Errorf("without a chunk: %t, %v", ok, err)
	}
	if ok, err := p.Complete(t.Context(), []string{"cache", "down"}, d); ok || err == nil {
		t.Errorf("without a chunk, and with a cache that is down: %t, %v", ok, err)
	}
	if err := s.Drop(d, began); err != nil {
		t.Error(err)
	}
}
