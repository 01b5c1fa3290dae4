package container

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// hasHostOwner reports whether a file has an ordinary user of the host as its owner, so that no container could change it.
func hasHostOwner(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) < IDs.Count }

// adoptVolume maps the owners of files that an operator has put into a volume. To keep starts fast, it looks further
// only if the directory or one of its first entries has a user of the host.
func (o *order) adoptVolume(dir string) error {
	const sampled = 1024
	root, err := os.OpenRoot(dir) // other containers may be changing it
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Open(".")
	if err != nil {
		return err
	}
	defer top.Close()
	names, err := top.Readdirnames(sampled)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for _, name := range append(names, ".") {
		if info, err := root.Lstat(name); err == nil && hasHostOwner(info) {
			return o.mapOwners(root, ".")
		}
	}
	return nil
}

// mapOwners gives the files of host user n to user n of the container, and root's to the container's user. A directory is
// changed after its content, so the next start continues an interrupted run.
func (o *order) mapOwners(root *os.Root, name string) error {
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	if info.IsDir() {
		dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		children, err := dir.Readdirnames(0)
		if err := errors.Join(err, dir.Close()); err != nil {
			return err
		}
		for _, child := range children {
			if err := o.mapOwners(root, filepath.Join(name, child)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	if !hasHostOwner(info) {
		return nil
	}
	st := info.Sys().(*syscall.Stat_t)
	gid := int(cmp.Or(st.Gid, o.User.GID))
	if gid < IDs.Count {
		gid += IDs.First
	}
	if err := root.Lchown(name, IDs.First+int(cmp.Or(st.Uid, o.User.UID)), gid); !errors.Is(err, syscall.EROFS) {
		return err
	}
	return nil
}
