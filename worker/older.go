package worker

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/patchbase"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const baseReadTimeout = 5 * time.Second // timeout for reading one base chunk

// newOlder provides the chunks of the running release, which may be nil, as patch bases for uploading the next one.
// Any worker can use them: those that it has not kept are read from the caches.
func newOlder(from Artifacts, release *starling.Manifest, packing *artifact.Packing, layers cachedLayers) *patchbase.Release {
	if from == nil {
		release = nil
	}
	inLayers := layers.locate(release)
	return patchbase.New(release, packing, func(ctx context.Context, d starling.Digest) ([]byte, error) {
		if local, ok := inLayers[d]; ok {
			if data, err := local.read(d); err == nil { // otherwise the caches have it
				return data, nil
			}
		}
		ctx, cancel := context.WithTimeout(ctx, baseReadTimeout)
		defer cancel()
		return from.Chunk(ctx, d, nil)
	})
}
