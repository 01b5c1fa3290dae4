package oci

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/go-archive"
	"golang.org/x/sys/unix"
)

// A whiteout applies only to lower layers, wherever it is in its own. go-archive applies it in the order of the entries.

// originXattr tells overlayfs that a directory may have whiteouts. It would list those of a directory that only one layer has.
const originXattr = "trusted.overlay.origin"

// IsOpaque reports whether a directory of an unpacked layer hides those of lower layers.
func IsOpaque(dir string) bool {
	value := make([]byte, 1)
	_, err := unix.Lgetxattr(dir, opaqueXattr, value)
	return err == nil && value[0] == 'y'
}

// convertWhiteouts replaces the whiteout files in and below a directory with their form in overlayfs. It keeps the directories' times.
func convertWhiteouts(root *os.Root, name string) (err error) {
	dir, err := root.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	var before unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &before); err != nil {
		return err
	}
	entries, err := dir.ReadDir(-1)
	for _, e := range entries {
		switch child := path.Join(name, e.Name()); {
		case err != nil:
			return err
		case strings.HasPrefix(e.Name(), archive.WhiteoutPrefix):
			err = errors.Join(root.RemoveAll(child), convertWhiteout(int(dir.Fd()), e.Name()))
		case e.IsDir():
			err = convertWhiteouts(root, child)
		}
	}
	return errors.Join(err, unix.UtimesNanoAt(int(dir.Fd()), ".", []unix.Timespec{before.Atim, before.Mtim}, 0))
}

func convertWhiteout(dir int, name string) error {
	if name == archive.WhiteoutOpaqueDir {
		return unix.Fsetxattr(dir, opaqueXattr, []byte("y"), 0)
	}
	if err := checkWhiteout(name); err != nil || strings.HasPrefix(name, archive.WhiteoutMetaPrefix) {
		return err
	}
	target := strings.TrimPrefix(name, archive.WhiteoutPrefix)
	switch fd, err := unix.Openat(dir, target, dirFlags, 0); {
	case err == nil:
		return errors.Join(convertWhiteout(fd, archive.WhiteoutOpaqueDir), unix.Close(fd))
	case errors.Is(err, unix.ENOENT):
		return makeWhiteout(dir, target)
	case errors.Is(err, unix.ENOTDIR): // the layer's own entry hides the lower one
		return nil
	default:
		return err
	}
}

func makeWhiteout(dir int, target string) error {
	return errors.Join(unix.Mknodat(dir, target, unix.S_IFCHR, 0), unix.Fsetxattr(dir, originXattr, nil, 0))
}

func isWhiteout(h *tar.Header) bool {
	return strings.HasPrefix(path.Base(path.Clean(h.Name)), archive.WhiteoutPrefix)
}

func checkWhiteout(name string) error {
	if target, ok := strings.CutPrefix(path.Base(path.Clean(name)), archive.WhiteoutPrefix); ok && (target == "" || target == "." || target == "..") {
		return errors.New("invalid whiteout")
	}
	return nil
}

// applyWhiteout removes what an entry deletes from the flattened layers in root. Like overlayfs, it follows no symlink.
func applyWhiteout(root string, h *tar.Header) error {
	parent, base := path.Split(path.Clean("/" + h.Name))
	target, ok := strings.CutPrefix(base, archive.WhiteoutPrefix)
	if err := checkWhiteout(base); !ok || err != nil {
		return err
	}
	dir, err := securejoin.SecureJoin(root, parent)
	switch {
	case err != nil || dir != filepath.Join(root, parent):
	case base == archive.WhiteoutOpaqueDir:
		err = emptyDir(dir)
	default:
		if _, err = os.Lstat(filepath.Join(dir, target)); err == nil {
			err = os.RemoveAll(filepath.Join(dir, target))
		}
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return err
}
