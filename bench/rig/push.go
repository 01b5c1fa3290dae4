package rig

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// WriteRandom writes incompressible content, the same for the same seed.
func WriteRandom(name string, n int64, seed uint64) error {
	var key [32]byte
	for i := range 8 {
		key[i] = byte(seed >> (8 * i))
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	if _, err := io.CopyN(f, rand.NewChaCha8(key), n); err != nil {
		f.Close()
		return fmt.Errorf("content: %w", err)
	}
	return f.Close()
}

// PushRandom stores random content of n bytes, which edit (nil: nobody) may change, as an artifact.
func PushRandom(ctx context.Context, api *client.Client, dir string, n int64, seed uint64, packing artifact.Packing, edit func(name string) error) (*starling.Artifact, error) {
	content := filepath.Join(dir, "content")
	if err := os.Mkdir(content, 0o755); err != nil {
		return nil, err
	}
	defer os.RemoveAll(content)
	blob := filepath.Join(content, "blob")
	if err := WriteRandom(blob, n, seed); err != nil {
		return nil, err
	}
	if edit != nil {
		if err := edit(blob); err != nil {
			return nil, err
		}
	}
	return PushFolder(ctx, api, content, packing)
}
