package packing

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestChunk(t *testing.T) {
	testenv.Integration(t)
	res, err := ChunkConfig{Bytes: 8 << 20, Seed: 1, Dir: t.TempDir()}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	again, err := ChunkConfig{Bytes: 8 << 20, Seed: 1, Dir: t.TempDir()}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if res.Chunks < 2 || res.Chunks != again.Chunks || res.MBPerS <= 0 || res.SHA256MBPerS <= 0 {
		t.Errorf("%+v, then %+v", res, again)
	}
}
