package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// NoExec returns the mount point of path if no program on it can run, or else "". A path that does not exist yet counts as its parent.
func NoExec(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil && path != "/" {
		return NoExec(filepath.Dir(path))
	}
	var fs unix.Statfs_t
	if unix.Statfs(resolved, &fs) != nil || fs.Flags&unix.ST_NOEXEC == 0 {
		return ""
	}
	mounted, _ := os.ReadFile("/proc/self/mounts") // without it, the answer is the root
	found := "/"
	for _, point := range points(string(mounted)) {
		if len(point) > len(found) && strings.HasPrefix(resolved+"/", point+"/") {
			found = point
		}
	}
	return found
}

// AllowExec says how to allow programs on a mount point that NoExec has returned. A service has its own copy of the mounts,
// which only a restart renews.
func AllowExec(point string) string {
	return fmt.Sprintf("run mount -o remount,exec %s, remove noexec from its line in /etc/fstab, and restart the agent; or choose another data_dir", point)
}
