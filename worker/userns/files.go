package userns

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// Give makes a tree the property of the namespace's root, with the permissions of a umask of 022. No untrusted
// process may have access to the tree meanwhile.
func (ids IDs) Give(tree string) error {
	return filepath.WalkDir(tree, func(path string, d fs.DirEntry, err error) error {
		if err == nil && os.Geteuid() == 0 {
			err = os.Lchown(path, ids.Users.First, ids.Groups.First)
		}
		if err != nil || d.Type() == fs.ModeSymlink {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if info.Mode()&0o100 != 0 {
			return os.Chmod(path, 0o755)
		}
		return os.Chmod(path, 0o644)
	})
}

// output runs a program that may read and remove the files of all the IDs.
func (ids IDs) output(ctx context.Context, argv ...string) (out []byte, err error) {
	if os.Geteuid() != 0 {
		ns, openErr := ids.Open(ctx)
		if openErr != nil {
			return nil, openErr
		}
		defer func() { err = errors.Join(err, ns.Close()) }()
		argv = append(ns.Enter, argv...)
	}
	out, err = exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %.300s", err, exit.Stderr)
	}
	return out, err
}

// RemoveAll is os.RemoveAll for files of any of the IDs.
func (ids IDs) RemoveAll(ctx context.Context, path string) error {
	if os.RemoveAll(path) == nil {
		return nil
	}
	_, err := ids.output(ctx, "rm", "-rf", "--", path)
	return err
}

// DiskUsage returns the bytes on disk below dirs. Hard links count once, and files that vanish meanwhile not at all.
func (ids IDs) DiskUsage(ctx context.Context, dirs ...string) (int64, error) {
	out, err := ids.output(ctx, append([]string{"du", "-skc", "--"}, dirs...)...)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	total, _, _ := strings.Cut(lines[len(lines)-1], "\t")
	kb, parseErr := strconv.ParseInt(total, 10, 64)
	if parseErr != nil { // the exit status alone only says that a file has vanished
		return 0, fmt.Errorf("disk usage: %w", errors.Join(err, parseErr))
	}
	return kb << 10, nil
}
