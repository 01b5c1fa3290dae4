// Package mounts detects directories whose file system is not mounted yet.
package mounts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Pending returns the mount point in /etc/fstab, at or above dir, that is not mounted yet, or "".
func Pending(dir string) (string, error) {
	table, err := os.ReadFile("/etc/fstab")
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	mounted, mountedErr := os.ReadFile("/proc/1/mounts") // systemd mounts a unit's state directory onto itself
	if mountedErr != nil {
		mounted, mountedErr = os.ReadFile("/proc/self/mounts")
	}
	dir, dirErr := filepath.Abs(dir)
	if err := errors.Join(err, mountedErr, dirErr); err != nil {
		return "", err
	}
	return pending(dir, string(table), string(mounted)), nil
}

func pending(dir, table, mounted string) string {
	have := points(mounted)
	for _, point := range points(table) {
		if dir != point && !strings.HasPrefix(dir, point+"/") {
			continue
		}
		resolved, err := filepath.EvalSymlinks(point)
		if err != nil || !slices.Contains(have, resolved) {
			return point
		}
	}
	return ""
}

// points lists the mount points in a file with the format of fstab(5), except those with the option noauto.
func points(text string) (all []string) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) >= 3 && f[0][0] != '#' && (len(f) == 3 || !slices.Contains(strings.Split(f[3], ","), "noauto")) {
			all = append(all, filepath.Clean(strings.ReplaceAll(f[1], `\040`, " ")))
		}
	}
	return all
}
