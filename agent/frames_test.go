package agent

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFramesAreKeptWithinBounds(t *testing.T) {
	testenv.Integration(t)
	f := &frames{dir: t.TempDir(), most: 60 << 20}
	piece := noise(1, 5<<20)
	name := func(i int) starling.Digest { return starling.Digest{byte(i)} }
	for i := range 20 { // beyond what stays in the page cache, and beyond what is kept
		piece[0] = byte(i)
		if err := f.keep(name(i), piece); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 20 {
		piece[0] = byte(i)
		if got, ok := f.read(name(i), make([]byte, 10)); ok != (i < 12) || ok && !bytes.Equal(got, piece) {
			t.Errorf("frame %d: %d bytes, %v", i, len(got), ok)
		}
	}
	if left, err := os.ReadDir(f.dir); err != nil || len(left) > 0 {
		t.Errorf("%v, %v: a kill would leave them", left, err)
	}
	if _, err := f.file.WriteAt([]byte("rot"), 100); err != nil {
		t.Fatal(err)
	}
	if _, ok := f.read(name(0), nil); ok {
		t.Error("what has rotted is passed on")
	}
	for range 2 {
		if err := f.drop(); err != nil {
			t.Error(err)
		}
	}
	if err := f.keep(name(1), piece); err != nil {
		t.Error(err)
	}
	if _, ok := f.read(name(1), nil); ok {
		t.Error("kept after the end")
	}
}

// Programs go compressed from the cache to a machine, and from there to the next, which takes the space that a machine at rest gives back.
func TestMachinesPassFramesOn(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		var code strings.Builder
		for i := range 200_000 {
			fmt.Fprintf(&code, "instruction %d of a program\n", i*i)
		}
		files := map[string][]byte{"code": []byte(code.String())}
		d, cache := pushFrames(t, r, files)
		first := r.machine("m1")
		r.leader.setGoal(goal(1, d))
		if b := first.await(1, starling.MachineHealthy).Bytes; b.CacheOut == 0 || b.CacheOut > b.Artifact/2 || b.Local != 0 {
			t.Errorf("from the cache came %+v", b)
		}
		if n, _ := framesKept(t, first); n != 1 {
			t.Errorf("%d files with frames", n)
		}
		cache.Alive = false
		r.roster.set(cache)
		second := r.machine("m2", func(c *Config) { c.restAfter = time.Second })
		if b := second.await(1, starling.MachineHealthy).Bytes; b.Peer == 0 || b.Peer > b.Artifact/2 || b.CacheOut != 0 {
			t.Errorf("from the other machine came %+v", b)
		}
		checkTree(t, second, files)
		awaitNoFrames(t, second)
	})
}

// pushFrames has a cache that keeps frames serve an artifact.
func pushFrames(t *testing.T, r *region, files map[string][]byte) (starling.Digest, starling.Node) {
	t.Helper()
	d := r.push(files)
	store, err := blobcache.OpenStore(t.TempDir(), 1<<30, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	envelope, err := r.store.Manifest(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := r.verify(envelope, d)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range m.Chunks {
		data, err := r.store.Chunk(t.Context(), c.Digest, nil)
		if err == nil {
			err = store.Put(t.Context(), c.Digest, data)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := store.PutManifest(t.Context(), d, envelope); err != nil {
		t.Fatal(err)
	}
	_, cache := r.serveBlobs(starling.Node{Name: "cache-1", Region: "here", Roles: []starling.Role{starling.RoleCache}, Alive: true}, store)
	return d, cache
}

// framesKept returns the length of a machine's files with frames, which have no names.
func framesKept(t *testing.T, by *machine) (files int, size int64) {
	t.Helper()
	fds, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && strings.HasPrefix(to, by.dir) && strings.Contains(to, "frames-") {
			if info, err := os.Stat(fd); err == nil { // else it has just been closed
				files, size = files+1, size+info.Size()
			}
		}
	}
	return files, size
}

func awaitNoFrames(t *testing.T, m *machine) {
	t.Helper()
	testenv.Eventually(t, 30*time.Second, func() error {
		if n, size := framesKept(t, m); n > 0 {
			return fmt.Errorf("%d bytes of frames are still kept", size)
		}
		return nil
	})
}

// Frames only grow until they are dropped, so the peak is when a release is whole.
func TestFramesTakeHalfAReleaseUntilTheNext(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	data := noise(1, 9<<20)
	for at := 0; at < len(data); at += 4096 { // shrinks to three quarters
		clear(data[at:][:1024])
	}
	d, _ := pushFrames(t, r, map[string][]byte{"data": data})
	m := r.machine("m1", func(c *Config) { c.restAfter = time.Hour })
	r.leader.setGoal(goal(1, d))
	b := m.await(1, starling.MachineHealthy).Bytes
	if _, size := framesKept(t, m); size == 0 || size > b.Artifact/2 || b.CacheOut <= b.Artifact/2 {
		t.Errorf("%d bytes of frames are kept of %+v", size, b)
	}
	r.leader.setGoal(goal(2, r.push(map[string][]byte{"data": []byte("next")})))
	awaitNoFrames(t, m)
}
