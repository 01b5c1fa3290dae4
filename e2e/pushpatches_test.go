package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPushCompressesAndPatches(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 1, Servers: 1, Together: true})}
	c.near, c.far = c.w.Procs[0], c.w.Procs[0]
	c.edit(c.near, "acl = false", "acl = true")
	c.run(c.near)
	c.bootstrap()
	root := c.at(c.near, c.token)
	app := starling.App{Name: "files"}
	app.SetDefaults()
	c.apply(root, app)
	var sent atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.near.HTTP})
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent.Add(r.ContentLength)
		proxy.ServeHTTP(w, r)
	}))
	defer relay.Close()
	setenv(t, "STARLING_ADDR", relay.URL)
	setenv(t, "STARLING_TOKEN", c.token)
	words := strings.Fields(mustCLI(t, "acl", "token", "create", "--name=ci", "--role=deployer", "--act=deploy", "--app=files"))
	setenv(t, "STARLING_TOKEN", words[len(words)-1])
	c.eventually(time.Minute, func() error { return root.PutChunk(t.Context(), starling.DigestOf([]byte("a")), []byte("a")) })

	content := make([]byte, 2<<20)
	for block := range slices.Chunk(content, 1024) {
		rand.Read(block[:512]) // compresses to half
	}
	dir, cache, unused := t.TempDir(), t.TempDir(), t.TempDir()
	for i, step := range []struct {
		name, cache, limit string
		maxBytes           int64
	}{
		{"first push", cache, "", 1.3e6},
		{"local bases", cache, "", 20e3},
		{"unwritable cache", os.DevNull, "", 1.3e6},
		{"unwritable cache with a size", os.DevNull, "1GB", 1.3e6},
		{"cache turned off", unused, "0", 1.3e6},
	} {
		for at := i; at < len(content); at += 100e3 {
			content[at]++
		}
		if err := os.WriteFile(filepath.Join(dir, "a"), content, 0o644); err != nil {
			t.Fatal(err)
		}
		setenv(t, "XDG_CACHE_HOME", step.cache)
		setenv(t, "STARLING_PUSH_CACHE_SIZE", step.limit)
		digest, notes, code := cli(t, "artifact", "push", dir, "--app", "files", "--quiet")
		if code != 0 || strings.Contains(notes, "cannot keep") != (step.limit == "1GB") {
			t.Fatalf("%s: exit %d: %s", step.name, code, notes)
		}
		if n := sent.Swap(0); n <= 0 || n > step.maxBytes {
			t.Errorf("%s: %d bytes sent, want at most %d", step.name, n, step.maxBytes)
		}
		pulled := filepath.Join(t.TempDir(), "out")
		mustCLI(t, "artifact", "pull", strings.TrimSpace(digest), pulled)
		if got, err := os.ReadFile(filepath.Join(pulled, "a")); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s: the stored file differs: %v", step.name, err)
		}
	}
	if err := os.Remove(unused); err != nil {
		t.Errorf("the cache was not turned off: %v", err)
	}
	checkInvalidEncodedChunks(t, root)
}

func checkInvalidEncodedChunks(t *testing.T, api *client.Client) {
	base, other := make([]byte, 4096), starling.DigestOf([]byte("other"))
	bases := []starling.Digest{starling.DigestOf(base)}
	if err := api.PutChunk(t.Context(), bases[0], base); err != nil {
		t.Fatal(err)
	}
	frame := func(size int) []byte {
		return blobcache.NewPatcher().Encode(t.Context(), other, make([]byte, size), nil, nil).Data
	}
	patch, _ := new(delta.Encoder).Encode(nil, base, base, len(base))
	chunk, huge := starling.Chunk{Digest: other, Size: len(base)}, frame(starling.MaxChunkBytes+1)
	for name, e := range map[string]client.EncodedChunk{
		"frame of another chunk": {Data: frame(len(base)), Zstd: true},
		"patch of another chunk": {Data: patch, Bases: bases},
		"oversized frame":        {Data: huge, Zstd: true},
		"oversized patch":        {Data: huge, Zstd: true, Bases: bases},
		"too many bases":         {Data: patch, Bases: slices.Repeat(bases, delta.MaxBases+1)},
		"empty patch":            {Bases: bases},
	} {
		if err := api.PutEncodedChunk(t.Context(), chunk, e); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	err := api.PutEncodedChunk(t.Context(), chunk, client.EncodedChunk{Data: patch, Bases: []starling.Digest{other}})
	if !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("missing base: %v", err)
	}
}
