package worker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/artifact/oci"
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
	return patchbase.New(release, packing, loadOlder(from, release, layers))
}

// loadOlder reads the chunks of release from layers if it can.
func loadOlder(from Artifacts, release *starling.Manifest, layers cachedLayers) patchbase.Load {
	inLayers := layers.locate(release)
	return func(ctx context.Context, d starling.Digest) ([]byte, error) {
		if local, ok := inLayers[d]; ok {
			if data, err := local.read(d); err == nil { // otherwise the caches have it
				return data, nil
			}
		}
		ctx, cancel := context.WithTimeout(ctx, baseReadTimeout)
		defer cancel()
		return from.Chunk(ctx, d, nil)
	}
}

// cachedLayers are the files of the layers that this worker kept from an app's previous import, by size. If that image is the running
// release, patches can be made against them without reading the release back from the caches.
type cachedLayers map[int64]string

// listLayers lists a layer cache. Call it before an import adds to the cache.
func listLayers(dir string) (cachedLayers, error) {
	layers := cachedLayers{}
	add := func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			layers[info.Size()] = path
		}
		return err
	}
	return layers, errors.Join(filepath.WalkDir(dir, add), ignoreMissing(filepath.WalkDir(oci.SplitCache(dir), add)))
}

// localChunk is where a file on this worker may have a chunk.
type localChunk struct {
	path   string
	offset int64
	size   int
}

// locate returns those chunks of release that lie within one file, if a cached layer has that file's size.
func (c cachedLayers) locate(release *starling.Manifest) map[starling.Digest]localChunk {
	if len(c) == 0 || release == nil {
		return nil
	}
	found := map[starling.Digest]localChunk{}
	files, offset := release.Files, int64(0) // of the chunk in files[0]
	for _, chunk := range release.Chunks {
		for offset >= files[0].Size { // a valid manifest has as many bytes in files as in chunks
			offset, files = offset-files[0].Size, files[1:]
		}
		if path := c[files[0].Size]; path != "" && offset+int64(chunk.Size) <= files[0].Size {
			found[chunk.Digest] = localChunk{path, offset, chunk.Size}
		}
		offset += int64(chunk.Size)
	}
	return found
}

// read returns the chunk, or an error if the file has other content.
func (c localChunk) read(want starling.Digest) ([]byte, error) {
	f, err := os.Open(c.path)
	if err != nil {
		return nil, err
	}
	data := make([]byte, c.size)
	if _, err = f.ReadAt(data, c.offset); err == nil && starling.DigestOf(data) != want {
		err = starling.ErrCorrupt
	}
	return data, errors.Join(err, f.Close())
}
