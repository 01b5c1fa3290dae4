package rig

import (
	"context"
	"os"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// PushFolder stores a folder as an artifact.
func PushFolder(ctx context.Context, api *client.Client, dir string, packing artifact.Packing) (*starling.Artifact, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	m, err := packing.Pack(ctx, root, func(p artifact.Piece) error { return api.PutChunk(ctx, p.Digest, p.Data) })
	if err != nil {
		return nil, err
	}
	encoded, err := m.Encode()
	if err != nil {
		return nil, err
	}
	return api.RegisterArtifact(ctx, "", encoded)
}
