package pristine

import (
	"bytes"
	"crypto"
	_ "crypto/sha1" // git's object formats
	_ "crypto/sha256"
	"encoding/binary"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Layout of version 2 of the index (gitformat-index(5)). An entry is ten 32-bit fields of stat data, the object ID, flags
// and the path, which 1 to 8 NUL bytes pad to a multiple of 8.
const (
	indexMagic       = "DIRC\x00\x00\x00\x02"
	indexHeaderBytes = 12
	statBytes        = 40
	modeOffset       = 24
	flagsBytes       = 2
	submoduleMode    = 0o160000
	gitDir           = ".git"
)

var errIndexFormat = errors.New("git's index is not in format version 2")

// index is an index file that the worker's own git has written.
type index struct {
	file    string
	hash    crypto.Hash
	data    []byte // without the checksum
	entries []indexEntry
}

// blob is what a commit says about a path.
type blob struct {
	id   [32]byte
	mode uint32
}

type indexEntry struct {
	blob
	path string
	stat []byte // part of index.data
}

// readIndex reads the index of a checkout. The length of a commit's hexadecimal ID selects the object format.
func readIndex(checkout, commit string) (*index, error) {
	x := &index{file: filepath.Join(checkout, gitDir, "index"), hash: crypto.SHA1}
	if len(commit) == 2*crypto.SHA256.Size() {
		x.hash = crypto.SHA256
	}
	b, err := os.ReadFile(x.file)
	if err != nil {
		return nil, err
	}
	idBytes := x.hash.Size()
	if len(b) < indexHeaderBytes+idBytes || !bytes.HasPrefix(b, []byte(indexMagic)) {
		return nil, errIndexFormat
	}
	x.data = b[:len(b)-idBytes]
	count := binary.BigEndian.Uint32(b[len(indexMagic):])
	if count > MaxEntries {
		return nil, errTooLarge
	}
	x.entries = make([]indexEntry, count)
	rest, pathOffset := x.data[indexHeaderBytes:], statBytes+idBytes+flagsBytes
	for i := range x.entries {
		name, _, _ := bytes.Cut(rest[min(pathOffset, len(rest)):], []byte{0})
		size := (pathOffset + len(name) + 8) &^ 7
		if size > len(rest) {
			return nil, errIndexFormat
		}
		e := &x.entries[i]
		e.path, e.stat, e.mode = string(name), rest[:statBytes], binary.BigEndian.Uint32(rest[modeOffset:])
		copy(e.id[:], rest[statBytes:][:idBytes])
		rest = rest[size:]
	}
	return x, nil
}

// conversions returns the files that determine how blobs are converted when they are checked out.
func (x *index) conversions() map[string]blob {
	found := map[string]blob{}
	for _, e := range x.entries {
		if base := path.Base(e.path); strings.EqualFold(base, ".gitattributes") || strings.EqualFold(base, ".lfsconfig") {
			found[e.path] = e.blob
		}
	}
	return found
}

// setStat makes git consider a file unmodified. git update-index --refresh would read it.
func (e *indexEntry) setStat(st *unix.Stat_t) {
	for i, v := range [...]uint32{
		uint32(st.Ctim.Sec), uint32(st.Ctim.Nsec), uint32(st.Mtim.Sec), uint32(st.Mtim.Nsec),
		uint32(st.Dev), uint32(st.Ino), e.mode, st.Uid, st.Gid, uint32(st.Size),
	} {
		binary.BigEndian.PutUint32(e.stat[4*i:], v)
	}
}

// write overwrites the file in place. Truncating it would make ext4 flush it to disk.
func (x *index) write() error {
	f, err := os.OpenFile(x.file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	sum := x.hash.New()
	sum.Write(x.data)
	_, err = f.Write(sum.Sum(x.data))
	return errors.Join(err, f.Close())
}
