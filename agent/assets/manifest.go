package assets

import (
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// FromManifest lists the files of a release as they were built. It reads them from verified chunks, so nothing that
// the app has written or linked in its directory can become public. Its files must be read one at a time.
func FromManifest(m *starling.Manifest, readChunk func(i int, buf []byte) ([]byte, error)) Source {
	chunks := &chunkCache{chunks: m.Chunks, read: readChunk, held: -1}
	return func(dir string) (files []File, _ error) {
		prefix := strings.TrimPrefix(path.Clean(dir)+"/", "./")
		var at position
		for _, f := range m.Files {
			from := at
			at = at.plus(f.Size, m.Chunks)
			if name, within := strings.CutPrefix(f.Path, prefix); within && f.Kind != starling.KindDir {
				origin := starling.DigestOf(fmt.Append(nil, from.offset, f.Size, m.Chunks[from.chunk:min(at.chunk+1, len(m.Chunks))])).Hex()
				open := func() (io.ReadCloser, error) {
					return io.NopCloser(io.LimitReader(&chunkReader{chunks, from}, f.Size)), nil
				}
				files = append(files, File{Name: name, Link: f.Link, Size: f.Size, Origin: origin, Open: open})
			}
		}
		return files, nil
	}
}

// position is a place in the concatenated content of a manifest's files.
type position struct {
	chunk  int
	offset int64
}

func (p position) plus(bytes int64, chunks []starling.Chunk) position {
	for p.offset += bytes; p.chunk < len(chunks) && p.offset >= int64(chunks[p.chunk].Size); p.chunk++ {
		p.offset -= int64(chunks[p.chunk].Size)
	}
	return p
}

// chunkCache holds the last chunk, which small files share.
type chunkCache struct {
	chunks []starling.Chunk
	read   func(int, []byte) ([]byte, error)
	held   int // -1: none
	data   []byte
}

type chunkReader struct {
	*chunkCache
	at position
}

func (r *chunkReader) Read(p []byte) (n int, err error) {
	if r.held != r.at.chunk {
		r.held = -1
		if r.data, err = r.read(r.at.chunk, r.data); err != nil {
			return 0, err
		}
		r.held = r.at.chunk
	}
	n = copy(p, r.data[r.at.offset:])
	r.at = r.at.plus(int64(n), r.chunks)
	return n, nil
}
