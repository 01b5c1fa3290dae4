package proc

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// TrimMemory gives back what this process can do without: its free heap, and the pages of the program itself, most of
// which it needed once, at its start. Those that it needs again come from the page cache, where all keepers share them.
// It returns the pages, for dropPages.
func TrimMemory() [][2]uintptr {
	maps, _ := os.ReadFile("/proc/self/smaps") // without, it runs as well with more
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

// programPages returns where mappings of files begin, and how long they are, whose pages are the file's: of others, as those that
// the dynamic linker has written to before it made them read-only, the kernel would bring back the state of before.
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
