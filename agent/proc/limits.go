package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
)

// What a release may take is set by its cgroup (v2) where that has the controllers: for all of its processes together. Without,
// memory is a limit of each process (RLIMIT_DATA), and there is none for the CPU.

const (
	cpuPeriod      = 100_000          // µs; cpu.max counts in it
	complaintHolds = 10 * time.Second // what a program says of its memory before it goes on for longer has not ended it
)

var errNoCPULimit = errors.New("deploy.limits.cpu: this machine cannot limit it: that takes cgroups (v2) with the cpu and memory controllers, and an agent that is root")

// CheckLimits refuses limits that this machine does not have.
func CheckLimits(l starling.Limits, app string) error {
	if cores := runtime.NumCPU(); l.CPU > float64(cores) {
		return fmt.Errorf("deploy.limits.cpu is %g, and this machine has %d cores", l.CPU, cores)
	}
	if l.CPU > 0 && MakeLimitedCgroup(app) == "" {
		return errNoCPULimit
	}
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return fmt.Errorf("deploy.limits: %w", err)
	}
	if has := int64(uint64(info.Totalram) * uint64(info.Unit) >> 20); l.MemoryMB > has {
		return fmt.Errorf("deploy.limits.memory_mb is %d, and this machine has %d", l.MemoryMB, has)
	}
	most, err := maxOpenFiles()
	if err == nil && uint64(l.OpenFiles) > most {
		err = fmt.Errorf("deploy.limits.open_files is %d, and this machine lets the app have %d", l.OpenFiles, most)
	}
	return err
}

// maxOpenFiles returns how many files this agent may let a process open.
func maxOpenFiles() (uint64, error) {
	if os.Geteuid() == 0 {
		b, err := os.ReadFile("/proc/sys/fs/nr_open")
		if err != nil {
			return 0, fmt.Errorf("deploy.limits.open_files: %w", err)
		}
		return strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	}
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	return limit.Max, err
}

// limitedCgroupOf returns the cgroup for those of an app's trees that have limits; empty: this machine has none. The agent's own
// cgroup cannot pass limits on, since the agent is in it. So it is at the top, as that of containers.
func limitedCgroupOf(app string) string {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	top := cgroupIn("0::/\n", string(mounts))
	if top == "" || !offers(top) {
		return ""
	}
	return filepath.Join(top, "starling", cgroupName(app))
}

// offers reports whether a cgroup has the controllers of limits.
func offers(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	has := strings.Fields(string(b))
	return err == nil && slices.Contains(has, "cpu") && slices.Contains(has, "memory")
}

// MakeLimitedCgroup makes the cgroup that limitedCgroupOf names; empty: there is none, or it cannot be made.
func MakeLimitedCgroup(app string) string {
	dir := limitedCgroupOf(app)
	if dir == "" {
		return ""
	}
	all := filepath.Dir(dir)
	for _, d := range []string{filepath.Dir(all), all, dir} { // whether it all worked, the last line tells
		_ = os.Mkdir(d, 0o755)
		_ = os.WriteFile(filepath.Join(d, "cgroup.subtree_control"), []byte("+cpu +memory"), 0)
	}
	if !offers(dir) {
		return ""
	}
	forgetPressure(all)
	return dir
}

// enterLimited is enterCgroup for a tree with limits.
func (k *Tree) enterLimited(l starling.Limits) *os.File {
	f := k.enterCgroup(MakeLimitedCgroup(k.App))
	if f == nil {
		return nil
	}
	if err := limitCgroup(f.Name(), l); err != nil {
		_, _ = f.Close(), os.Remove(f.Name())
		return nil
	}
	return f
}

// limitCgroup sets the limits of a tree's cgroup.
func limitCgroup(dir string, l starling.Limits) error {
	set := func(name, value string) error { return os.WriteFile(filepath.Join(dir, name), []byte(value), 0o644) }
	var err error
	if l.MemoryMB > 0 {
		err = errors.Join(set("memory.max", strconv.FormatInt(l.MemoryMB<<20, 10)), set("memory.oom.group", "1")) // half an app is none
	}
	if l.CPU > 0 {
		err = errors.Join(err, set("cpu.max", fmt.Sprintf("%d %d", int64(l.CPU*cpuPeriod), cpuPeriod)))
	}
	return err
}

// ranOut reports whether the kernel has ended processes of k's cgroup since that had no memory left.
func (k *Tree) ranOut() bool {
	for _, dir := range k.cgroups() {
		b, err := os.ReadFile(filepath.Join(dir, "memory.events"))
		if err == nil && killedRE.Match(b) {
			return true
		}
	}
	return false
}

var (
	killedRE = regexp.MustCompile(`(?m)^oom_kill [1-9]`)

	// noMemoryRE is what programs say that get no more memory: those in C, Go, Python, Node.js, Java, C++ and Rust.
	noMemoryRE = regexp.MustCompile(`(?i)out ?of ?memory|cannot allocate memory|failed to allocate|\bMemoryError\b|\bbad_alloc\b|memory allocation of \d+ bytes failed`)
)

// limitProcess sets the limits of a process that no cgroup sets.
func limitProcess(pid int, l starling.Limits, grouped bool) error {
	var err error
	if l.OpenFiles > 0 {
		err = setLimit(pid, unix.RLIMIT_NOFILE, uint64(l.OpenFiles))
	}
	if l.MemoryMB > 0 && !grouped {
		err = errors.Join(err, setLimit(pid, unix.RLIMIT_DATA, uint64(l.MemoryMB)<<20))
	}
	return err
}

// setLimit sets a limit of a process; 0: of this one, whichever user the present thread has become.
func setLimit(pid, which int, most uint64) error {
	if err := unix.Prlimit(pid, which, &unix.Rlimit{Cur: most, Max: most}, nil); err != nil && !errors.Is(err, unix.ESRCH) { // it has ended
		return fmt.Errorf("limit what the release may take: %w", err)
	}
	return nil
}

// complaint notes that a program has said that it gets no more memory. Its output comes by lines.
type complaint struct{ last time.Time }

// Write implements io.Writer.
func (c *complaint) Write(b []byte) (int, error) {
	if noMemoryRE.Match(b) {
		c.last = time.Now()
	}
	return len(b), nil
}

// blame says that a release has ended for want of memory, if it has: the kernel has killed it for that, or it has complained.
func (c *Command) blame(err error, killed bool, complained time.Time) error {
	switch {
	case err == nil || c.Limits.MemoryMB == 0:
		return err
	case killed:
		return fmt.Errorf("it ran out of memory: deploy.limits.memory_mb is %d: %w", c.Limits.MemoryMB, err)
	case time.Since(complained) < complaintHolds:
		return fmt.Errorf("it ran out of memory: deploy.limits.memory_mb is %d, on this machine for each process: %w", c.Limits.MemoryMB, err)
	}
	return err
}
