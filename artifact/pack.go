package artifact

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of Pack: PackWorkers chunks are hashed and handed to the sink at once, one more
// waits, and one is being read: 24 MiB at most, and 2 MiB of files that are read ahead.
const (
	PackWorkers = 4
	packBuffers = PackWorkers + 2
)

// Piece is one chunk on its way out of Pack.
type Piece struct {
	Index  int   // in the manifest
	Offset int64 // in the content of all files
	Digest starling.Digest
	Data   []byte // valid until the sink returns
}

// Pack reads the tree below root and returns its manifest: directories, symlinks that
// stay inside and regular files, with permission bits only. It hands every chunk to
// sink, from PackWorkers goroutines at once and not strictly in order, so that a sink
// that waits for the network holds up neither reading nor hashing; a sink must be
// safe for concurrent use. Equal chunks are handed over each time they occur.
//
// Memory is bounded whatever the size of the tree, but for about 200 bytes an entry.
// A tree that cannot be deployed (devices, links that lead out, too many entries),
// or changes while it is read, gives a *starling.FieldError; an error of sink ends Pack.
func Pack(ctx context.Context, root *os.Root, sink func(Piece) error) (*starling.Manifest, error) {
	return (&Packing{}).Pack(ctx, root, sink)
}

// Packing is a Pack with wishes, and with something to tell.
type Packing struct {
	// Skip has an entry left out, with what is below it; nil: none.
	Skip func(name string) bool
	// Incremental avoids reading unchanged files; nil: all are read.
	Incremental *Incremental
	// Index avoids cutting and hashing content that was packed before; nil: all is hashed.
	Index *ChunkIndex
	// SmallChunks cuts a tree of up to 128 MiB into chunks of about 140 kB, which changes its digest. A machine passes on only
	// complete chunks, so most links of a swarm are idle while an artifact of few chunks spreads.
	SmallChunks bool
	// Verify also refuses a file that is rewritten in place while it is read; otherwise only a change of size is noticed.
	// Recently modified files are read twice. It has no effect with Incremental, which reads parts of files.
	Verify bool

	Files []starling.File // of the manifest; there when the first chunk is

	Lost   []Loss    // what the tree had and the artifact does not carry
	Newest time.Time // when a regular file was last changed; zero: there is none
}

// Pack is the function of that name. It sets what p tells.
func (p *Packing) Pack(ctx context.Context, root *os.Root, sink func(Piece) error) (*starling.Manifest, error) {
	w := &walker{root: root, skip: p.Skip}
	if p.Incremental != nil {
		w.version, w.versions = p.Incremental.Version, map[string]uint64{}
	}
	files, err := w.walk(ctx, starling.MaxFiles)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	p.Files = files
	m := &starling.Manifest{Version: starling.ManifestVersion, Files: files}
	c := &chunking{chunker: &standardChunker, root: root, lost: w.lost, seen: p.Index, verify: p.Verify && p.Incremental == nil}
	if p.SmallChunks && contentBytes(files) <= maxSmallTreeBytes {
		c.chunker, c.seen = &smallChunker, nil // the index has only standard chunks
	}
	m.Chunker = c.chunker.name
	c.known, err = p.Incremental.skippable(ctx, m, w.versions)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	m.Chunks, err = c.run(ctx, files, sink)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	p.Lost, p.Newest = w.lost.list(), w.newest
	if err := m.Validate(); err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	if p.Incremental != nil {
		*p.Incremental.History = newPackHistory(m, w.versions)
	}
	return m, nil
}

func contentBytes(files []starling.File) (n int64) {
	for i := range files {
		n += files[i].Size
	}
	return n
}
