package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// realCaches starts caches on disk and returns them as a worker sees them.
func realCaches(t *testing.T, n int) *blobcache.Region {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	worker := starling.Identity{Region: "eu", Name: "w", Roles: []starling.Role{starling.RoleWorker}}
	var members []starling.Node
	client := blobcache.NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	})
	region := blobcache.NewRegion(client, func() []starling.Node { return members }, 2)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, n)
	var open []func() error
	for i := range n {
		store, err := blobcache.OpenStore(t.TempDir(), 1<<30, log)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, store.Close)
		context.AfterFunc(ctx, func() { _ = l.Close() })
		server := blobcache.NewServer(blobcache.ServerConfig{Region: "eu", Source: store, Store: store, ReadBase: region.Chunk, Logger: log})
		go func() {
			ended <- server.Serve(ctx, func(ctx context.Context) (net.Conn, starling.Identity, error) {
				conn, err := l.Accept()
				if err != nil {
					<-ctx.Done() // which closed it
				}
				return conn, worker, err
			})
		}()
		members = append(members, starling.Node{Name: fmt.Sprint("cache-", i), Addr: l.Addr().String(), Alive: true, Region: "eu",
			Roles: []starling.Role{starling.RoleCache}})
	}
	t.Cleanup(func() {
		client.Close()
		cancel()
		for _, closeStore := range open {
			if err := errors.Join(<-ended, closeStore()); err != nil {
				t.Error(err)
			}
		}
	})
	return region
}

// scripts writes 500 small scripts, of which some differ from one version to the next.
func scripts(t *testing.T, version uint64) string {
	t.Helper()
	dir := t.TempDir()
	words := []string{"const", "answer", "=", "await", "fetch", "(", ")", "return", "function", "{", "}", "\n", "if", "module", "exports", "null"}
	for i := range uint64(500) {
		r := rand.New(rand.NewPCG(i, 0))
		var text []byte
		for range 1000 + r.IntN(1000) {
			text = fmt.Append(text, words[r.IntN(len(words))], r.IntN(1000), " ")
		}
		if i%100 == 7 {
			text = fmt.Append(text, "// version ", version)
		}
		name := filepath.Join(dir, fmt.Sprintf("node_modules/p%d/%d.js", i/50, i))
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// upload packs a directory into the caches as a build does.
func upload(t *testing.T, caches *blobcache.Region, dir string, before *starling.Manifest) (*starling.Manifest, int64) {
	t.Helper()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var packing artifact.Packing
	up := &uploader{ctx: t.Context(), blobs: caches, span: time.Minute, draft: newDraft(caches, time.Hour), log: slog.New(slog.DiscardHandler),
		older: newOlder(caches, before, &packing, nil), seen: make(map[starling.Digest]struct{})}
	m, err := up.pack(&packing, root)
	if err != nil {
		t.Fatal(err)
	}
	return m, up.newBytes.Load()
}

func processorTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// What a worker uploads of a next release is what changed, though it holds nothing of the one before. STARLING_OLD and
// STARLING_NEW may name directories to measure it for.
func TestNextReleaseIsUploadedAsPatches(t *testing.T) {
	testenv.Slow(t)
	was, is := os.Getenv("STARLING_OLD"), os.Getenv("STARLING_NEW")
	measured := was != ""
	if !measured {
		was, is = scripts(t, 1), scripts(t, 2)
	}
	sent := map[string]int64{}
	for _, way := range []string{"whole", "as patches"} {
		caches := realCaches(t, 3)
		v1, first := upload(t, caches, was, nil)
		before := v1
		if way == "whole" {
			before = nil
		}
		began, cpu := time.Now(), processorTime(t)
		v2, second := upload(t, caches, is, before)
		t.Logf("%s: %d bytes, then %d in %s, with %s of processors, the caches' too", way, first, second,
			time.Since(began).Round(time.Millisecond), (processorTime(t) - cpu).Round(time.Millisecond))
		sent[way] = second
		var content int64
		for _, c := range v2.Chunks {
			data, err := caches.Get(t.Context(), c.Digest)
			if err != nil || len(data) != c.Size {
				t.Fatalf("a chunk of %d bytes has %d, %v", c.Size, len(data), err)
			}
			content += int64(len(data))
		}
	}
	if !measured && sent["as patches"] > sent["whole"]/100 {
		t.Errorf("%d bytes as patches, %d whole", sent["as patches"], sent["whole"])
	}
}
