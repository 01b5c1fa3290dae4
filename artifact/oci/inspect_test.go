package oci

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDeclarationsReadOnlyTheConfiguration(t *testing.T) {
	config := `{"os":"linux","config":{"Volumes":{"/db":{}}},"rootfs":{"diff_ids":["` + starling.DigestOf(nil).String() + `"]}}`
	padding := strings.Repeat("#", 50)
	for size := 1; size < 300; size++ {
		m := &starling.Manifest{Files: []starling.File{{Path: "a", Size: 50}, {Path: ConfigName, Size: int64(len(config))}, {Path: "z", Size: 50}}}
		chunks := map[starling.Digest][]byte{}
		for data := range slices.Chunk([]byte(padding+config+padding), size) {
			m.Chunks = append(m.Chunks, starling.Chunk{Digest: starling.DigestOf(data), Size: len(data)})
			if !strings.Contains(padding, string(data)) {
				chunks[starling.DigestOf(data)] = data
			}
		}
		read := func(d starling.Digest) ([]byte, error) { return chunks[d], nil }
		if got, err := Declarations(m, read); err != nil || !slices.Equal(got.Volumes, []string{"/db"}) {
			t.Fatalf("chunks of %d bytes: %v, %v", size, got, err)
		}
		clear(chunks)
		if _, err := Declarations(m, read); !errors.Is(err, starling.ErrCorrupt) {
			t.Fatalf("with wrong chunks: %v", err)
		}
	}
}
