package oci

import (
	"archive/tar"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/go-archive"
	"golang.org/x/sys/unix"
)

const (
	maxDirListBytes   = 32 << 20 // of memory; ImpliedDirs ignores further directories
	dirListEntryBytes = 48       // in addition to its path
)

// ImpliedDirs returns the absolute paths of the directories that layer i uses as parents, but neither lists nor deletes.
// It reads only the headers, and does not verify the layer.
func (img *Image) ImpliedDirs(i int) ([]string, error) {
	listed, room := map[string]bool{"/": true}, maxDirListBytes
	add := func(dir string, hasEntry bool) (isNew bool) {
		was, known := listed[dir]
		if !known {
			if room -= len(dir) + dirListEntryBytes; room < 0 {
				return false
			}
		}
		listed[strings.Clone(dir)] = was || hasEntry
		return !known
	}
	err := img.eachHeader(i, func(h *tar.Header) error {
		if h.Typeflag == tar.TypeXGlobalHeader {
			return nil
		}
		name := path.Clean("/" + h.Name)
		dir := path.Dir(name)
		if target, ok := strings.CutPrefix(path.Base(name), archive.WhiteoutPrefix); ok {
			add(path.Join(dir, target), true)
		} else if h.Typeflag == tar.TypeDir {
			add(name, true)
		}
		for add(dir, false) {
			dir = path.Dir(dir)
		}
		return nil
	})
	maps.DeleteFunc(listed, func(_ string, hasEntry bool) bool { return hasEntry })
	return slices.Sorted(maps.Keys(listed)), img.ofLayer(i, err)
}

// CopyDirMetadata gives a directory the owner, mode and user attributes of one in an unpacked layer.
func CopyDirMetadata(from, to string) error {
	var want, got unix.Stat_t
	if err := errors.Join(unix.Lstat(from, &want), unix.Lstat(to, &got)); err != nil {
		return err
	}
	if want.Mode != got.Mode || want.Uid != got.Uid || want.Gid != got.Gid { // any change makes overlayfs copy the directory
		if err := errors.Join(unix.Lchown(to, int(want.Uid), int(want.Gid)), unix.Chmod(to, want.Mode&0o7777)); err != nil {
			return err
		}
	}
	buf := make([]byte, maxXattrListBytes) // values have the same limit
	n, err := unix.Llistxattr(from, buf)
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(string(buf[:n]), "\x00") {
		if !strings.HasPrefix(name, "user.") {
			continue
		}
		size, err := unix.Lgetxattr(from, name, buf)
		if err == nil {
			err = unix.Lsetxattr(to, name, buf[:size], 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
