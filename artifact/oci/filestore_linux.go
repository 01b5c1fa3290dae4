package oci

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// ContentDir is the only entry in the lower directory of a FileStore. A mount must hide it with a whiteout above all layers.
// The image specification reserves this name.
const ContentDir = ".wh."

const (
	metacopyXattr  = "trusted.overlay.metacopy"
	redirectXattr  = "trusted.overlay.redirect"
	redirectPrefix = "/" + ContentDir + "/"

	// With longer names, a stub's attributes would not fit in an ext4 inode, and would take a block. A name has 108 bits of
	// an HMAC of the content's SHA-256 with a local key, so the author of an image cannot search for collisions.
	nameBytes = 18
	keyBytes  = 32

	sweepEntries = 4096 // directory entries read per call
)

type contentName [nameBytes]byte

func nameOf(mac []byte) contentName {
	return contentName(base64.RawURLEncoding.AppendEncode(nil, mac))
}

// FileStore stores the content of layers' files once. A layer then has stubs: sparse files with the right metadata, which
// overlayfs redirects to the store if it is mounted with metacopy=on and has the store as its last lower directory.
// Stored files are never modified.
//
// New files are not flushed. Flush the file system before keeping a layer, and call Sweep before the first use after a crash.
type FileStore struct {
	dir     string
	key     []byte
	writing [256]sync.Mutex // by the first byte of a name, so that no layer refers to a partly written file
}

// StoreLowerDir returns the lower directory of the FileStore in dir.
func StoreLowerDir(dir string) string { return filepath.Join(dir, "lower") }

// OpenFileStore opens or creates the store in dir.
func OpenFileStore(dir string) (*FileStore, error) {
	s, keyFile := &FileStore{dir: filepath.Join(StoreLowerDir(dir), ContentDir)}, filepath.Join(dir, "key")
	err := os.MkdirAll(s.dir, 0o700)
	if err != nil {
		return nil, err
	}
	if s.key, err = os.ReadFile(keyFile); errors.Is(err, fs.ErrNotExist) || err == nil && len(s.key) != keyBytes {
		s.key = make([]byte, keyBytes) // existing layers stay valid with a new key
		_, _ = rand.Read(s.key)        // it cannot fail
		err = os.WriteFile(keyFile, s.key, 0o600)
	}
	// Starling 0.7.0 named files by an HMAC of their content. With its key, a file that holds a digest would have that digest's name.
	derived := sha256.Sum256(append(s.key, "digests"...))
	s.key = derived[:]
	return s, err
}

// put calls write unless the store has the file. dir is a descriptor of s.dir.
func (s *FileStore) put(dir int, id contentName, write func(fd int) error) error {
	s.writing[id[0]].Lock()
	defer s.writing[id[0]].Unlock()
	name := string(id[:])
	fd, err := unix.Openat(dir, name, createFlags, 0o500)
	if errors.Is(err, unix.EEXIST) {
		return nil
	} else if err != nil {
		return err
	}
	if err := errors.Join(write(fd), unix.Close(fd)); err != nil {
		return errors.Join(err, unix.Unlinkat(dir, name, 0))
	}
	return nil
}

// Sweep removes the files that no index lists. indexes are the paths of files with the results of [Image.UnpackLayer].
// No layer may be unpacked concurrently.
func (s *FileStore) Sweep(indexes []string) error {
	used := map[contentName]bool{}
	for _, name := range indexes {
		index, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for ; len(index) >= nameBytes; index = index[nameBytes:] {
			used[contentName(index)] = true
		}
	}
	dir, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only read
	for {
		names, err := dir.Readdirnames(sweepEntries)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		for _, name := range names {
			if len(name) == nameBytes && !used[contentName([]byte(name))] {
				if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
					return err
				}
			}
		}
	}
}

// makeStub turns an empty file into a stub.
func makeStub(fd int, size int64, redirect string) error {
	return errors.Join(unix.Ftruncate(fd, size), unix.Fsetxattr(fd, metacopyXattr, nil, 0), unix.Fsetxattr(fd, redirectXattr, []byte(redirect), 0))
}

// OpenFile opens a regular file of an unpacked layer. If that is a stub, it opens its content in the FileStore in storeDir.
func OpenFile(layer *os.Root, name, storeDir string) (*os.File, error) {
	f, err := layer.OpenFile(name, os.O_RDONLY|unix.O_NOATIME, 0)
	if err != nil {
		return nil, err
	}
	redirect := make([]byte, len(redirectPrefix)+nameBytes)
	n, err := unix.Fgetxattr(int(f.Fd()), redirectXattr, redirect)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return f, nil
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return os.Open(filepath.Join(StoreLowerDir(storeDir), string(redirect[:n])))
}

// ProbeStubs returns nil if overlayfs can read a stub on the file system of dir, which it creates and removes.
func ProbeStubs(dir string) (err error) {
	const content = "probe"
	top, bottom := filepath.Join(dir, "top"), filepath.Join(dir, "bottom")
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(top, 0o700), os.Mkdir(bottom, 0o700),
		os.WriteFile(filepath.Join(bottom, "data"), []byte(content), 0o600)); err != nil {
		return err
	}
	stub, err := os.Create(filepath.Join(top, "stub"))
	if err != nil {
		return err
	}
	if err := errors.Join(makeStub(int(stub.Fd()), int64(len(content)), "/data"), stub.Close()); err != nil {
		return err
	}
	parent, err := os.Open(dir) // its path may be too long for a mount option
	if err != nil {
		return err
	}
	defer func() { _ = parent.Close() }() // only read
	short := pathOf(int(parent.Fd()))
	mount, err := mountDetached(short+"/top", short+"/bottom")
	if err != nil {
		return fmt.Errorf("mount overlayfs with metacopy=on: %w", err)
	}
	got, err := os.ReadFile(pathOf(mount) + "/stub")
	if err == nil && string(got) != content {
		err = errors.New("overlayfs ignores redirects")
	}
	return errors.Join(err, unix.Close(mount))
}

func pathOf(fd int) string { return fmt.Sprint("/proc/self/fd/", fd) }

// mountDetached returns a read-only overlay that exists until its descriptor is closed.
func mountDetached(lower ...string) (int, error) {
	fd, err := unix.Fsopen("overlay", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(fd) }() // it holds no data
	if err := errors.Join(unix.FsconfigSetString(fd, "lowerdir", strings.Join(lower, ":")),
		unix.FsconfigSetString(fd, "metacopy", "on"), unix.FsconfigCreate(fd)); err != nil {
		return 0, err
	}
	return unix.Fsmount(fd, unix.FSMOUNT_CLOEXEC, 0)
}
