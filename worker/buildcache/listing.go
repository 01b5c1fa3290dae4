package buildcache

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"math"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of a saved cache.
const (
	MaxFiles        = 400_000  // including directories and symlinks
	MaxListingBytes = 64 << 20 // encoded
	maxPacks        = 64 << 10
	maxPathsBytes   = 128 << 20 // total size of the decoded paths and symlink targets
	maxIdle         = math.MaxUint8
)

// sharedBytes is the length up to which files share packs; longer ones have packs of their own.
const sharedBytes = starling.MaxChunkBytes / 4

// Listing describes the entries of a saved cache and the packs that hold their content. Its encoding is:
//
//	listing
//	 "SBC1"
//	 number of packs, then of each: digest (32), bytes
//	 number of entries, then of each, in the byte order of their paths:
//	   bytes that its path shares with the one before; length of the rest, rest
//	   st_mode; mtime (ns since 1970, signed)
//	   of a link: length of the target, target
//	   of a file: bytes; unless that is 0: sum (8), pack, offset in it, saves since the last use
//
// Numbers are encoding/binary varints.
type Listing struct {
	Packs []starling.Chunk
	Files []File
	// TrueAt is when the directory last matched the listing, in Unix nanoseconds by its file system's clock, or 0 if
	// unknown. It is local to a worker and not encoded. Save rereads files with a later ctime, because a tool may change
	// content and keep the mtime.
	TrueAt int64
}

const listingMagic = "SBC1"

// File is an entry of a saved cache: a regular file, a directory or a symlink.
type File struct {
	Path     string // clean and relative to the cache; need not be UTF-8
	Mode     uint32 // unix.S_IFREG, S_IFDIR or S_IFLNK, and permissions
	Modified int64  // ns since 1970
	Link     string // target of a symlink, as it was

	Size int64
	Sum  uint64 // content hash, to detect whether a touched file has changed
	// Pack is where the content begins, at offset At. A file longer than sharedBytes begins at 0
	// and goes on in the packs that follow.
	Pack, At int
	Idle     int // consecutive saves since a build last read or wrote the file
}

func (f *File) kind() uint32 { return f.Mode & unix.S_IFMT }

func (f *File) perm() fs.FileMode { return fs.FileMode(f.Mode & 0o777) }

// stored reports whether the file has content, which lies in packs.
func (f *File) stored() bool { return f.kind() == unix.S_IFREG && f.Size > 0 }

// packs returns how many packs hold parts of the file.
func (f *File) packs() int {
	if f.Size <= sharedBytes {
		return 1
	}
	return int((f.Size + starling.MaxChunkBytes - 1) / starling.MaxChunkBytes)
}

// Bytes returns the length of all files.
func (l *Listing) Bytes() (sum int64) {
	for i := range l.Files {
		sum += l.Files[i].Size
	}
	return sum
}

// Encode returns the bytes of a listing.
func (l *Listing) Encode() []byte {
	b := make([]byte, 0, 64*len(l.Files)+40*len(l.Packs)+16)
	b = append(b, listingMagic...)
	b = binary.AppendUvarint(b, uint64(len(l.Packs)))
	for _, p := range l.Packs {
		b = append(b, p.Digest[:]...)
		b = binary.AppendUvarint(b, uint64(p.Size))
	}
	b = binary.AppendUvarint(b, uint64(len(l.Files)))
	before := ""
	for i := range l.Files {
		f := &l.Files[i]
		same := 0
		for same < min(len(before), len(f.Path)) && before[same] == f.Path[same] {
			same++
		}
		before = f.Path
		b = binary.AppendUvarint(b, uint64(same))
		b = appendText(b, f.Path[same:])
		b = binary.AppendUvarint(b, uint64(f.Mode))
		b = binary.AppendVarint(b, f.Modified)
		switch f.kind() {
		case unix.S_IFLNK:
			b = appendText(b, f.Link)
		case unix.S_IFREG:
			b = binary.AppendUvarint(b, uint64(f.Size))
			if f.Size > 0 {
				b = binary.BigEndian.AppendUint64(b, f.Sum)
				b = binary.AppendUvarint(b, uint64(f.Pack))
				b = binary.AppendUvarint(b, uint64(f.At))
				b = binary.AppendUvarint(b, uint64(f.Idle))
			}
		}
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Decode parses an untrusted listing. It returns ErrCorrupt if the format or a bound is violated. The result is safe to
// restore: paths stay inside the cache, directories precede their contents, and files lie within their packs.
func Decode(b []byte) (*Listing, error) {
	r := &reader{rest: b}
	if len(b) > MaxListingBytes || string(r.take(uint64(len(listingMagic)))) != listingMagic {
		return nil, fmt.Errorf("saved cache: %w: not a listing", starling.ErrCorrupt)
	}
	l := &Listing{Packs: make([]starling.Chunk, r.number(min(maxPacks, uint64(len(b)/33))))}
	for i := range l.Packs {
		l.Packs[i] = starling.Chunk{Digest: r.digest(), Size: int(r.number(starling.MaxChunkBytes))}
	}
	l.Files = make([]File, r.number(min(MaxFiles, uint64(len(b)/4))))
	dirs := map[string]bool{".": true}
	before, paths := "", 0
	for i := range l.Files {
		f := &l.Files[i]
		r.file(f, before)
		if paths += len(f.Path) + len(f.Link); paths > maxPathsBytes {
			r.fail("the paths are too long")
		}
		if r.bad == "" {
			r.bad = l.problem(f, before, dirs)
		}
		if r.bad != "" {
			return nil, fmt.Errorf("saved cache: %w: entry %d: %s", starling.ErrCorrupt, i, r.bad)
		}
		before = f.Path
	}
	if r.bad == "" && len(r.rest) > 0 {
		r.bad = "something follows"
	}
	if r.bad != "" {
		return nil, fmt.Errorf("saved cache: %w: %s", starling.ErrCorrupt, r.bad)
	}
	return l, nil
}

// problem returns why an entry is invalid, or "". It adds a valid directory to dirs.
func (l *Listing) problem(f *File, before string, dirs map[string]bool) string {
	if starling.CheckPath(f.Path) != nil || f.Path <= before || !dirs[parent(f.Path)] {
		return "the path is invalid, out of order or has no parent entry"
	}
	switch f.kind() {
	case unix.S_IFDIR:
		dirs[f.Path] = true
		return ""
	case unix.S_IFLNK:
		if f.Link == "" {
			return "a link without a target"
		}
		return ""
	case unix.S_IFREG:
	default:
		return "not a file, directory or link"
	}
	if !f.stored() {
		return ""
	}
	end, long := f.Pack+f.packs(), f.Size > sharedBytes
	if f.Pack >= len(l.Packs) || end > len(l.Packs) || long && f.At != 0 {
		return "its pack is missing"
	}
	if !long {
		if int64(f.At)+f.Size > int64(l.Packs[f.Pack].Size) {
			return "longer than its pack"
		}
		return ""
	}
	size := int64(0)
	for _, p := range l.Packs[f.Pack:end] {
		size += int64(p.Size)
	}
	if size != f.Size {
		return "its size does not match its packs"
	}
	return ""
}

// reader decodes a listing. After the first error, its methods return zero values.
type reader struct {
	rest []byte
	bad  string
}

func (r *reader) fail(why string) {
	if r.bad == "" {
		r.bad = why
	}
	r.rest = nil
}

func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail("it is truncated")
		return nil
	}
	out := r.rest[:n]
	r.rest = r.rest[n:]
	return out
}

// number reads an unsigned varint with an upper bound.
func (r *reader) number(most uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > most {
		r.fail("a number is out of bounds")
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) signed() int64 {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.fail("a number is out of bounds")
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) digest() (d starling.Digest) {
	copy(d[:], r.take(uint64(len(d))))
	return d
}

func (r *reader) file(f *File, before string) {
	same := r.number(uint64(len(before)))
	f.Path = before[:same] + string(r.take(r.number(starling.MaxPathBytes)))
	f.Mode = uint32(r.number(math.MaxUint16))
	f.Modified = r.signed()
	switch f.kind() {
	case unix.S_IFLNK:
		f.Link = string(r.take(r.number(starling.MaxPathBytes)))
	case unix.S_IFREG:
		if f.Size = int64(r.number(starling.MaxArtifactBytes)); f.Size == 0 {
			return
		}
		if sum := r.take(8); sum != nil {
			f.Sum = binary.BigEndian.Uint64(sum)
		}
		f.Pack = int(r.number(maxPacks))
		f.At = int(r.number(starling.MaxChunkBytes))
		f.Idle = int(r.number(maxIdle))
	}
}
