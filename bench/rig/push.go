package rig

import (
	"context"
	"errors"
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
	return PushFolder(ctx, api, "", content, packing)
}

// PushFolder stores a folder as an artifact of an app, or of none ("").
func PushFolder(ctx context.Context, api *client.Client, app, dir string, packing artifact.Packing) (*starling.Artifact, error) {
	m, err := Upload(ctx, api, dir, packing)
	if err != nil {
		return nil, err
	}
	return Register(ctx, api, app, m)
}

// PushFiles stores files as an artifact of an app. seconds is its manifest's time.
func (c *Cluster) PushFiles(ctx context.Context, api *client.Client, app string, files Files, seconds int64) (none starling.Digest, err error) {
	dir, err := os.MkdirTemp(c.Dir, "release-")
	if err != nil {
		return none, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	m, packErr := Upload(ctx, api, dir, artifact.Packing{})
	if err = errors.Join(err, packErr); err != nil {
		return none, err
	}
	m.Time = seconds
	record, err := Register(ctx, api, app, m)
	if err != nil {
		return none, err
	}
	return record.Digest, nil
}

// Upload stores the chunks of a folder, and returns its manifest.
func Upload(ctx context.Context, api *client.Client, dir string, packing artifact.Packing) (*starling.Manifest, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return packing.Pack(ctx, root, func(p artifact.Piece) error { return api.PutChunk(ctx, p.Digest, p.Data) })
}

// Register makes an artifact of a manifest whose chunks are stored.
func Register(ctx context.Context, api *client.Client, app string, m *starling.Manifest) (*starling.Artifact, error) {
	encoded, err := m.Encode()
	if err != nil {
		return nil, err
	}
	return api.RegisterArtifact(ctx, app, encoded)
}
