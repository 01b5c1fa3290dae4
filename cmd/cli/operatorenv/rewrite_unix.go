//go:build linux || darwin

package operatorenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

const maxAttributeBytes = 64 << 10 // Linux's limit for a value, and for the list of names

// rewrite replaces a file's content atomically. It follows symlinks, and keeps the owner, group, mode and extended
// attributes, which hold ACLs. If it cannot keep them, it changes nothing.
func rewrite(name string, content []byte) (err error) {
	if name, err = filepath.EvalSymlinks(name); err != nil {
		return err
	}
	var old unix.Stat_t
	if err := unix.Stat(name, &old); err != nil {
		return fmt.Errorf("stat %s: %w", name, err)
	}
	f, err := renameio.NewPendingFile(name, renameio.WithTempDir(filepath.Dir(name)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Cleanup()) }()
	if err := f.Chown(int(old.Uid), int(old.Gid)); err != nil {
		return err
	}
	if err := copyAttributes(name, f.Name()); err != nil {
		return fmt.Errorf("copy the extended attributes of %s: %w", name, err)
	}
	if err := f.Chmod(os.FileMode(old.Mode).Perm()); err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}

func copyAttributes(from, to string) error {
	const acl = "system.posix_acl_access"
	if _, err := unix.Getxattr(to, acl, nil); err == nil { // inherited from the directory, so it may admit more readers
		if err := unix.Removexattr(to, acl); err != nil {
			return err
		}
	}
	buf := make([]byte, maxAttributeBytes)
	n, err := unix.Listxattr(from, buf)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	} else if err != nil {
		return err
	}
	for name := range strings.FieldsFuncSeq(string(buf[:n]), func(r rune) bool { return r == 0 }) {
		size, err := unix.Getxattr(from, name, buf)
		if err != nil {
			return err
		}
		if err := unix.Setxattr(to, name, buf[:size], 0); err != nil {
			return err
		}
	}
	return nil
}
