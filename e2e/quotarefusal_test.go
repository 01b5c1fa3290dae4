package e2e

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRefusedPushesAreEvictedFirst(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, ctx := planInProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1}), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	editAgentFile(t, c.w.Named("r1-cache-1"), `"20GiB"`, `"20MB"`)
	for _, p := range c.w.Procs {
		c.run(p)
	}
	apis, err := c.w.Ready(ctx)
	check(err)
	api := apis["r1"]
	c.apply(api, newRepo(t).app("small", func(*starling.App) {}))
	_, err = api.SetQuota(ctx, "small", starling.Quota{ArtifactBytes: 1e6}, false)
	check(err)
	upload := func(seed byte) []byte {
		dir, data := t.TempDir(), make([]byte, 5e6)
		_, err := rand.NewChaCha8([32]byte{seed}).Read(data)
		check(err)
		check(os.WriteFile(filepath.Join(dir, "data"), data, 0o644))
		root, err := os.OpenRoot(dir)
		check(err)
		defer root.Close()
		m, err := new(artifact.Packing).Pack(ctx, root, func(p artifact.Piece) error { return api.PutChunk(ctx, p.Digest, p.Data) })
		check(err)
		encoded, err := m.Encode()
		check(err)
		return encoded
	}
	first := upload(0)
	_, err = api.RegisterArtifact(ctx, "", first)
	check(err)
	var last []byte
	for seed := range byte(8) {
		last = upload(seed)
		_, err = api.RegisterArtifact(ctx, "small", last)
		testenv.WantError(t, err, starling.ErrConflict, "more than the quota")
	}
	// Registration needs every chunk. The last stands for a concurrent upload of the refused files. It comes first,
	// because a registration writes an envelope, for which a full cache evicts a refused chunk.
	for _, manifest := range [][]byte{last, first} {
		_, err = api.RegisterArtifact(ctx, "", manifest)
		check(err)
	}
}
