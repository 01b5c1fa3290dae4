package oci

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/go-archive"
	"golang.org/x/sys/unix"
)

const (
	createFlags = unix.O_WRONLY | unix.O_CREAT | unix.O_EXCL | unix.O_CLOEXEC
	readFlags   = unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	dirFlags    = readFlags | unix.O_DIRECTORY
	opaqueXattr = "trusted.overlay.opaque"

	maxOpenDirs     = 128
	maxDeviceNumber = 1<<20 - 1
)

var errUnusual = errors.New("unusual entry")

// isUnusual reports whether an extractor has stopped at something that only go-archive handles, such as an entry that
// replaces an earlier one or lies below a symlink.
func isUnusual(err error) bool {
	causes := []error{errUnusual, unix.EEXIST, unix.ENOTDIR, unix.ELOOP, unix.ENOENT, unix.EPERM, unix.EINTR}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// extractor unpacks an ordinary layer with the same result as go-archive, which resolves the whole path for every system call.
// It cannot leave its root, because it opens one path component at a time and never follows a symlink.
type extractor struct {
	ids     IDRange
	left    *leftovers
	content *contentWriter
	dirs    []int    // the root, and the directories down to the current one
	names   []string // of dirs[1:]
	times   []dirTimes
}

// dirTimes are set last, because new entries change them.
type dirTimes struct {
	name  string
	times []unix.Timespec
}

// extract unpacks a layer into dir, and returns its index.
func extract(layer *layerReader, dir string, ids IDRange, store *FileStore, usage *Usage) ([]byte, error) {
	left, err := findLeftovers(dir)
	if err != nil {
		return nil, err
	}
	content, err := newContentWriter(layer, store)
	if err != nil {
		return nil, err
	}
	root, err := unix.Open(dir, dirFlags, 0)
	if err != nil {
		return nil, errors.Join(err, content.close())
	}
	x := &extractor{ids: ids, left: left, content: content, dirs: []int{root}}
	err = x.run(layer.entries(), usage)
	return content.index, errors.Join(err, x.leave(0), unix.Close(root), content.close())
}

func (x *extractor) run(r *tar.Reader, usage *Usage) error {
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if err := usage.add(h); err != nil {
			return err
		}
		if err = confine(h, x.ids); err == nil {
			err = x.add(h, r)
		}
		if err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		}
	}
	if err := x.left.removeAll(); err != nil {
		return err
	}
	for _, d := range x.times {
		dir, base, err := x.parent(d.name)
		if err == nil {
			err = unix.UtimesNanoAt(dir, base, d.times, unix.AT_SYMLINK_NOFOLLOW)
		}
		if err != nil {
			return fmt.Errorf("%.200q: %w", d.name, err)
		}
	}
	return nil
}

func (x *extractor) add(h *tar.Header, body io.Reader) error {
	name := path.Clean(strings.TrimLeft(h.Name, "/"))
	if name == "." || h.Typeflag == tar.TypeXGlobalHeader {
		return nil
	}
	dir, base, err := x.parent(name)
	if err != nil {
		return err
	}
	if base == archive.WhiteoutOpaqueDir {
		return unix.Fsetxattr(dir, opaqueXattr, []byte("y"), 0)
	}
	if target, ok := strings.CutPrefix(base, archive.WhiteoutPrefix); ok {
		if err := x.left.remove(path.Join(path.Dir(name), target)); err != nil {
			return err
		}
		return makeWhiteout(dir, target)
	}
	if h.Typeflag != tar.TypeDir && h.Typeflag != tar.TypeReg {
		if err := x.left.remove(name); err != nil {
			return err
		}
	}
	switch h.Typeflag {
	case tar.TypeDir:
		x.times = append(x.times, dirTimes{name, timesOf(h)})
		return x.enter(base, h)
	case tar.TypeReg:
		err = x.makeFile(dir, name, h, body)
	case tar.TypeLink:
		dir, err = x.makeLink(name, h)
	case tar.TypeSymlink:
		if err = unix.Symlinkat(h.Linkname, dir, base); err == nil {
			err = x.ownSpecial(dir, base, h)
		}
	case tar.TypeChar:
		err = x.makeNode(dir, base, unix.S_IFCHR, h)
	case tar.TypeBlock:
		err = x.makeNode(dir, base, unix.S_IFBLK, h)
	case tar.TypeFifo:
		err = x.makeNode(dir, base, unix.S_IFIFO, h)
	default:
		err = errUnusual
	}
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(dir, base, timesOf(h), unix.AT_SYMLINK_NOFOLLOW)
}

// parent opens or creates the directory of a clean path. The descriptor is valid until the next call.
func (x *extractor) parent(name string) (dir int, base string, err error) {
	parts := strings.Split(name, "/")
	if !filepath.IsLocal(name) || len(parts) > maxOpenDirs {
		return 0, "", errUnusual
	}
	last, depth := len(parts)-1, 0
	for depth < min(last, len(x.names)) && parts[depth] == x.names[depth] {
		depth++
	}
	if err := x.leave(depth); err != nil {
		return 0, "", err
	}
	for _, part := range parts[depth:last] {
		if err := x.enter(part, nil); err != nil {
			return 0, "", err
		}
	}
	return x.dirs[last], parts[last], nil
}

// enter opens or creates a directory in the current one. h is nil if only a path implies it.
func (x *extractor) enter(name string, h *tar.Header) error {
	if strings.HasPrefix(name, archive.WhiteoutPrefix) {
		return errUnusual
	}
	reused, err := x.left.claimDir(path.Join(path.Join(x.names...), name))
	if err != nil {
		return err
	}
	dir := x.dirs[len(x.names)]
	fd, err := unix.Openat(dir, name, dirFlags, 0)
	missing := errors.Is(err, unix.ENOENT)
	if missing {
		if err = unix.Mkdirat(dir, name, 0o700); err == nil {
			fd, err = unix.Openat(dir, name, dirFlags, 0)
		}
	}
	if err != nil {
		return err
	}
	x.dirs, x.names = append(x.dirs, fd), append(x.names, name)
	if reused {
		err = x.left.resetDir(fd)
	}
	if h == nil && (missing || reused) {
		h = &tar.Header{Mode: archive.ImpliedDirectoryMode}
	}
	if h == nil || err != nil {
		return err
	}
	return x.describe(fd, h)
}

// leave closes the directories that are more than depth levels below the root.
func (x *extractor) leave(depth int) (err error) {
	for _, fd := range x.dirs[depth+1:] {
		err = errors.Join(err, unix.Close(fd))
	}
	x.dirs, x.names = x.dirs[:depth+1], x.names[:depth]
	return err
}

func (x *extractor) makeFile(dir int, name string, h *tar.Header, body io.Reader) error {
	redirect, err := x.content.put(body, h.Size)
	if err != nil {
		return err
	}
	if reused, err := x.left.claimStub(dir, name, h, x.ids, redirect); reused || err != nil {
		return err
	}
	fd, err := unix.Openat(dir, path.Base(name), createFlags, 0o600)
	if err != nil {
		return err
	}
	if redirect == "" {
		err = x.content.copy(descriptor(fd), body)
	} else {
		err = makeStub(fd, h.Size, redirect)
	}
	if err == nil {
		err = x.describe(fd, h)
	}
	return errors.Join(err, unix.Close(fd))
}

// makeLink creates a hard link to a regular file, and returns the link's directory.
func (x *extractor) makeLink(name string, h *tar.Header) (_ int, err error) {
	from, target, err := x.parent(path.Clean(h.Linkname))
	if err == nil {
		err = x.left.remove(path.Clean(h.Linkname)) // the layer does not contain it
	}
	if err != nil {
		return 0, err
	}
	var st unix.Stat_t
	if err := unix.Fstatat(from, target, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return 0, errUnusual
	}
	if from, err = unix.FcntlInt(uintptr(from), unix.F_DUPFD_CLOEXEC, 0); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Close(from)) }()
	dir, base, err := x.parent(name)
	if err != nil {
		return 0, err
	}
	if err := unix.Linkat(from, target, dir, base, 0); err != nil {
		return 0, err
	}
	return dir, x.openAndDescribe(dir, base, h)
}

func (x *extractor) makeNode(dir int, base string, kind uint32, h *tar.Header) error {
	if min(h.Devmajor, h.Devminor) < 0 || max(h.Devmajor, h.Devminor) > maxDeviceNumber {
		return errUnusual
	}
	if err := unix.Mknodat(dir, base, kind, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))); err != nil {
		return err
	}
	return errors.Join(x.ownSpecial(dir, base, h), unix.Fchmodat(dir, base, uint32(h.Mode&0o7777), 0))
}

// ownSpecial sets the owner of an entry that must not be opened.
func (x *extractor) ownSpecial(dir int, base string, h *tar.Header) error {
	if len(h.PAXRecords) > 0 {
		return errUnusual
	}
	return unix.Fchownat(dir, base, x.ids.First+h.Uid, x.ids.First+h.Gid, unix.AT_SYMLINK_NOFOLLOW)
}

func (x *extractor) openAndDescribe(dir int, base string, h *tar.Header) error {
	fd, err := unix.Openat(dir, base, readFlags, 0)
	if err != nil {
		return err
	}
	return errors.Join(x.describe(fd, h), unix.Close(fd))
}

// describe sets owner, attributes and mode. The owner comes first, because changing it clears capabilities and setuid bits.
func (x *extractor) describe(fd int, h *tar.Header) error {
	if err := unix.Fchown(fd, x.ids.First+h.Uid, x.ids.First+h.Gid); err != nil {
		return err
	}
	for key, value := range h.PAXRecords { // confine has left only attributes
		if err := unix.Fsetxattr(fd, strings.TrimPrefix(key, xattrPrefix), []byte(value), 0); err != nil {
			return errors.Join(errUnusual, err) // it may fit without the attributes of a stub
		}
	}
	return unix.Fchmod(fd, uint32(h.Mode&0o7777))
}

// timesOf returns atime and mtime. As in go-archive, the atime is at least the mtime, and times out of range become 1970.
func timesOf(h *tar.Header) []unix.Timespec {
	times := make([]unix.Timespec, 2)
	for i, t := range []time.Time{slices.MaxFunc([]time.Time{h.AccessTime, h.ModTime}, time.Time.Compare), h.ModTime} {
		if ns := t.UnixNano(); ns > 0 && time.Unix(0, ns).Equal(t) {
			times[i] = unix.NsecToTimespec(ns)
		}
	}
	return times
}
