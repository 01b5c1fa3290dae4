package artifact

import (
	"errors"
	"io"

	"github.com/PlakarKorp/go-cdc-chunkers/chunkers/fastcdc"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ChunkerName is the versioned algorithm that cuts content: FastCDC with normalized
// chunking of level 2 (Xia et al., USENIX ATC 2016), as PlakarKorp/go-cdc-chunkers
// defines it. Other parameters, or another version, move the cuts and so cost every
// fleet one full transfer: a golden test pins them. The library's jc is faster, but after an
// insertion at the front of a file 4.9 MiB of chunks changed with it, 1.35 MiB at most with FastCDC.
//
// The table of the rolling hash is the library's; its loop is written out here, eight
// bytes at a time, because that more than doubles its speed. A test holds the two equal.
const ChunkerName = "fastcdc-v1.0.0"

// Sizes of chunks. The last one of an artifact may be shorter than MinChunkBytes.
const (
	MinChunkBytes    = 256 << 10
	NormalChunkBytes = 1 << 20 // the mean comes out at about 1.15 MiB
	MaxChunkBytes    = starling.MaxChunkBytes
)

// Before NormalChunkBytes a cut takes 22 zero bits of the hash, after it 18; 20 would
// be the bare logarithm of the size. The bits are spread over the word.
const (
	strictMask uint64 = 0xAAAAAAAAAAA00000 // bits 63, 61, … 21
	looseMask  uint64 = 0x9249249249249000 // bits 63, 60, … 12
)

// chunker is a set of FastCDC parameters.
type chunker struct {
	name                            string
	minBytes, normalBytes, maxBytes int
	strictMask, looseMask           uint64
}

var (
	standardChunker = chunker{ChunkerName, MinChunkBytes, NormalChunkBytes, MaxChunkBytes, strictMask, looseMask}
	// smallChunker's masks have 17 and 14 bits. Its sizes vary little, because the largest chunks arrive last.
	smallChunker = chunker{ChunkerName + "-128k", 96 << 10, 128 << 10, 256 << 10, 0xAAAAAAAA80000000, 0x9249249249000000}
)

// maxSmallTreeBytes is the largest tree to which Packing.SmallChunks applies.
const maxSmallTreeBytes = 128 << 20

// pieceBytes is how much is read at a time: little enough to be in the processor's
// cache still when the hash rolls over it.
const pieceBytes = 256 << 10

// scanned is a chunk that scan has found. Of the Piece, scan sets Data, and Digest if the index recognized the chunk.
type scanned struct {
	Piece
	atCut bool // false if it ends only because the content does; otherwise its buffer holds its decidingBytes
}

// scan cuts what src holds. It reads into buffers of MaxChunkBytes that take gives it
// and hands each chunk on in the buffer that it was read into: emit owns it then. index may be nil.
func (k *chunker) scan(src io.Reader, index *ChunkIndex, take func() ([]byte, error), emit func(scanned) error) (err error) {
	in := scanBuffer{src: src}
	if in.buf, err = take(); err != nil {
		return err
	}
	for {
		chunk, err := in.next(k, index)
		if err != nil || len(chunk.Data) == 0 {
			return err
		}
		if !chunk.atCut {
			return emit(chunk)
		}
		rest, err := take()
		if err != nil {
			return err
		}
		in.end = copy(rest, in.buf[len(chunk.Data):in.end])
		in.buf = rest
		if err := emit(chunk); err != nil {
			return err
		}
	}
}

// scanBuffer holds the content from the start of a chunk.
type scanBuffer struct {
	src io.Reader
	buf []byte
	end int // of what is read
	eof bool
}

// fill reads until the buffer has n bytes. It returns false after an error, or if the content is shorter.
func (in *scanBuffer) fill(n int) (bool, error) {
	for in.end < n && !in.eof {
		read, err := in.src.Read(in.buf[in.end:n])
		in.end += read
		if in.eof = errors.Is(err, io.EOF); err != nil && !in.eof {
			return false, err
		}
	}
	return in.end >= n, nil
}

// next returns the chunk at the start of the buffer, which is empty at the end of the content.
func (in *scanBuffer) next(k *chunker, index *ChunkIndex) (scanned, error) {
	if known, err := index.recognize(in); err != nil || known.Size > 0 {
		return scanned{Piece: Piece{Data: in.buf[:known.Size], Digest: known.Digest}, atCut: true}, err
	}
	c := cutter{chunker: k}
	for {
		if n, found := c.cut(in.buf[:in.end]); found {
			return scanned{Piece: Piece{Data: in.buf[:n]}, atCut: true}, nil
		}
		if in.eof {
			return scanned{Piece: Piece{Data: in.buf[:in.end]}}, nil
		}
		if _, err := in.fill(min(in.end+pieceBytes, len(in.buf))); err != nil {
			return scanned{}, err
		}
	}
}

// cutter looks for the end of one chunk while its data grows.
type cutter struct {
	*chunker
	at   int // how far the hash has rolled
	hash uint64
}

// cut returns the length of the chunk that data begins with, false if more data is needed
// to tell. Each call's data begins with that of the call before.
func (c *cutter) cut(data []byte) (n int, found bool) {
	if len(data) <= c.minBytes {
		return 0, false
	}
	data = data[:min(len(data), c.maxBytes)]
	c.at = max(c.at, c.minBytes)
	if c.at < c.normalBytes {
		c.at, c.hash, found = roll(data[:min(len(data), c.normalBytes)], c.at, c.hash, c.strictMask)
	}
	if !found && c.at >= c.normalBytes {
		c.at, c.hash, found = roll(data, c.at, c.hash, c.looseMask)
	}
	return c.at, found || len(data) == c.maxBytes
}

// roll moves the gear hash over data from index i on, until the bits of mask are
// zero. Without such a place it returns len(data), and the hash to go on with.
func roll(data []byte, i int, hash, mask uint64) (at int, end uint64, found bool) {
	gear := &fastcdc.G
	for ; i+8 <= len(data); i += 8 {
		d := data[i : i+8 : i+8]
		h0 := hash<<1 + gear[d[0]]
		h1 := h0<<1 + gear[d[1]]
		h2 := h1<<1 + gear[d[2]]
		h3 := h2<<1 + gear[d[3]]
		h4 := h3<<1 + gear[d[4]]
		h5 := h4<<1 + gear[d[5]]
		h6 := h5<<1 + gear[d[6]]
		h7 := h6<<1 + gear[d[7]]
		if h0&mask == 0 || h1&mask == 0 || h2&mask == 0 || h3&mask == 0 ||
			h4&mask == 0 || h5&mask == 0 || h6&mask == 0 || h7&mask == 0 {
			break // the loop below finds which
		}
		hash = h7
	}
	for ; i < len(data); i++ {
		hash = hash<<1 + gear[data[i]]
		if hash&mask == 0 {
			return i, hash, true
		}
	}
	return i, hash, false
}
