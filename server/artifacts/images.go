package artifacts

import (
	"context"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ImageDeclarations reads the volumes and ports of the image in an artifact, which need not have reached this region yet.
func (s *Store) ImageDeclarations(ctx context.Context, artifact starling.Digest) (starling.ImageDeclarations, error) {
	read := func(ctx context.Context, q rpc.BlobRequest) ([]byte, error) {
		data, err := s.ReadCached(ctx, q)
		if a, ok := s.Artifact(artifact); err != nil && ok && a.Region != s.replica.Region {
			return rpc.RouteReadBlob.Call(ctx, rpc.NewClient(s.replica.Router.ToRegion(a.Region, nil)), q)
		}
		return data, err
	}
	text, err := readManifest(ctx, artifact, read)
	if err != nil {
		return starling.ImageDeclarations{}, err
	}
	m, err := starling.DecodeManifest(text)
	if err != nil {
		return starling.ImageDeclarations{}, err
	}
	return oci.Declarations(m, func(d starling.Digest) ([]byte, error) { return read(ctx, rpc.BlobRequest{Digest: d}) })
}
