package proc

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// TrimMemory releases this process's free heap and the pages of its executable, most of which are needed only at
// startup. Pages that are needed again come from the page cache, which all keepers share. It returns the ranges, for
// dropPages.
func TrimMemory() [][2]uintptr {
	maps, _ := os.ReadFile("/proc/self/smaps") // on failure the process only uses more memory
	pages := programPages(string(maps))
	debug.FreeOSMemory()
	dropPages(pages)
	return pages
}

func dropPages(pages [][2]uintptr) {
	for _, m := range pages {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m[0], m[1], unix.MADV_DONTNEED) // a hint
	}
}

// programPages returns the address and length of each unmodified read-only file mapping. Dropping a modified one, such
// as one that the dynamic linker has relocated, would lose the changes.
func programPages(smaps string) (out [][2]uintptr) {
	var at [2]uintptr
	file := false
	for line := range strings.Lines(smaps) {
		f := strings.Fields(line)
		switch {
		case len(f) == 3 && f[0] == "Anonymous:":
			if file && f[1] == "0" {
				out = append(out, at)
			}
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"):
			from, to, _ := strings.Cut(f[0], "-")
			a, errA := strconv.ParseUint(from, 16, 64)
			b, errB := strconv.ParseUint(to, 16, 64)
			at = [2]uintptr{uintptr(a), uintptr(b - a)}
			file = errA == nil && errB == nil && len(f) >= 6 && strings.HasPrefix(f[5], "/") && !strings.Contains(f[1], "w")
		}
	}
	return out
}
