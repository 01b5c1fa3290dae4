package fullcell

import (
	"os"
	"runtime/debug"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// With less memory than this, the garbage collector takes most of the CPU time.
const (
	bytesPerMachine = 12_000_000
	garbageBytes    = 3_000_000_000
	gcPercent       = 300
)

func (c *config) memoryBytes() int64 { return garbageBytes + bytesPerMachine*int64(c.Machines) }

func (c *config) checkMemory() error {
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil {
		return err
	}
	if have := int64(host.Totalram) * int64(host.Unit); c.memoryBytes() > have {
		return starling.Invalidf("--machines", "%d need up to %d MB of memory, but this computer has %d MB", c.Machines, c.memoryBytes()/1e6, have/1e6)
	}
	return nil
}

func (c *config) checkSpace() error {
	var fs unix.Statfs_t
	if err := unix.Statfs(c.Dir, &fs); err != nil {
		return err
	}
	const otherBytes = 2_000_000 // of a machine
	need, free := int64(c.Machines+2)*(c.Bytes+otherBytes), int64(fs.Bavail)*fs.Bsize
	if need > free {
		return starling.Invalidf("--dir", "has %d MB free, but %d machines need %d MB", free/1e6, c.Machines, need/1e6)
	}
	return nil
}

// checkFileLimit estimates the open files: a machine has two locks, two directories for each release, and two files for each download.
func (c *config) checkFileLimit() error {
	releases := map[string]int{} // by step
	for _, name := range c.Steps {
		releases[name] = map[string]int{"update": 2, "rollback": 2, "replace": 1, "upgrade": 1, "apps": 2 * c.Apps}[name]
	}
	each := 6 + 2*(max(releases["update"], releases["rollback"])+releases["replace"]+releases["upgrade"]+releases["apps"])
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	if need := uint64(each * c.Machines); need > limit.Max {
		return starling.Invalidf("--machines", "%d need about %d open files for these steps, but `ulimit -Hn` is %d", c.Machines, need, limit.Max)
	}
	return nil
}

// tuneHeap trades memory for speed: it collects garbage rarely, and asks for huge pages in the range that the heap will use.
func (c *config) tuneHeap() {
	space := make([]byte, c.memoryBytes())
	_ = unix.Madvise(space, unix.MADV_HUGEPAGE) // only a hint
	debug.FreeOSMemory()
	if os.Getenv("GOMEMLIMIT")+os.Getenv("GOGC") == "" {
		debug.SetMemoryLimit(c.memoryBytes())
		debug.SetGCPercent(gcPercent)
	}
}
