package worker

import (
	"fmt"
	"os"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// tmpfsBytes returns the size of the files in the tmpfs mounts that processes have and the worker has not. They take
// memory, but belong to no process. What vanishes meanwhile is left out.
func tmpfsBytes(members []proc) (sum int64) {
	seen := map[string]bool{} // mount namespaces and devices
	for i, p := range append([]proc{{pid: os.Getpid()}}, members...) {
		namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", p.pid))
		if err != nil || seen[namespace] {
			continue
		}
		mounts, err := procfs.GetProcMounts(p.pid)
		seen[namespace] = err == nil
		for _, m := range mounts {
			if m.FSType != "tmpfs" || seen[m.MajorMinorVer] {
				continue
			}
			seen[m.MajorMinorVer] = true
			var st unix.Statfs_t
			if i > 0 && unix.Statfs(fmt.Sprintf("/proc/%d/root%s", p.pid, m.MountPoint), &st) == nil && st.Type == unix.TMPFS_MAGIC {
				sum += int64(st.Blocks-st.Bfree) * int64(os.Getpagesize())
			}
		}
	}
	return sum
}
