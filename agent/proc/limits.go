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

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release's cgroup (v2) limits all its processes together, if the cpu and memory controllers are available. Otherwise
// memory use is polled (memory.go), and CPU use cannot be limited.

const cpuPeriod = 100_000 // the period of cpu.max, in µs

var errNoCPULimit = errors.New("deploy.limits.cpu: this machine cannot limit it: that requires cgroups (v2) with the cpu and memory controllers, and an agent running as root")

// CheckLimits refuses limits that this machine cannot provide or enforce. With scopes, systemd creates the cgroups.
func CheckLimits(l starling.Limits, app string, scopes bool) error {
	if cores := runtime.NumCPU(); l.CPU > float64(cores) {
		return fmt.Errorf("deploy.limits.cpu is %g, but this machine has %d cores", l.CPU, cores)
	}
	if l.CPU > 0 && (limitedCgroupOf(app) == "" || !scopes && MakeLimitedCgroup(app) == "") {
		return errNoCPULimit
	}
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return fmt.Errorf("deploy.limits: %w", err)
	}
	if has := int64(uint64(info.Totalram) * uint64(info.Unit) >> 20); l.MemoryMB > has {
		return fmt.Errorf("deploy.limits.memory_mb is %d, but this machine has %d", l.MemoryMB, has)
	}
	most, err := maxOpenFiles()
	if err == nil && uint64(l.OpenFiles) > most {
		err = fmt.Errorf("deploy.limits.open_files is %d, but this machine allows the app at most %d", l.OpenFiles, most)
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

// limitedCgroupOf returns the parent cgroup of an app's trees that have limits, or "" if the machine lacks the
// controllers. A cgroup with processes, such as the agent's, cannot enable controllers for its children. So this one is
// below the root, like those of containers.
func limitedCgroupOf(app string) string {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	top := cgroupIn("0::/\n", string(mounts))
	if top == "" || !hasControllers(top) {
		return ""
	}
	return filepath.Join(top, "starling", cgroupName(app))
}

// hasControllers reports whether a cgroup has the cpu and memory controllers.
func hasControllers(dir string) bool {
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
	for _, d := range []string{filepath.Dir(all), all, dir} { // a failure shows in the check below
		_ = os.Mkdir(d, 0o755)
		_ = os.WriteFile(filepath.Join(d, "cgroup.subtree_control"), []byte("+cpu +memory"), 0)
	}
	if !hasControllers(dir) {
		return ""
	}
	disablePSI(all)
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
		err = errors.Join(set("memory.max", strconv.FormatInt(l.MemoryMB<<20, 10)), set("memory.oom.group", "1")) // an OOM kill ends the whole tree
		if swapErr := set("memory.swap.max", "0"); swapErr != nil {
			if _, statErr := os.Stat(filepath.Join(dir, "memory.swap.max")); statErr == nil { // kernels without swap accounting lack the file
				err = errors.Join(err, swapErr)
			}
		}
	}
	if l.CPU > 0 {
		err = errors.Join(err, set("cpu.max", fmt.Sprintf("%d %d", int64(l.CPU*cpuPeriod), cpuPeriod)))
	}
	return err
}

// oomKilled reports whether the OOM killer has killed a process in k's cgroups.
func (k *Tree) oomKilled() bool {
	for _, dir := range k.cgroups() {
		b, err := os.ReadFile(filepath.Join(dir, "memory.events"))
		if err == nil && killedRE.Match(b) {
			return true
		}
	}
	return false
}

var killedRE = regexp.MustCompile(`(?m)^oom_kill [1-9]\d*`)

// limitProcess sets the open-file limit, which cgroups do not cover.
func limitProcess(pid int, l starling.Limits) error {
	if l.OpenFiles == 0 {
		return nil
	}
	return setLimit(pid, unix.RLIMIT_NOFILE, uint64(l.OpenFiles))
}

// setLimit sets a process's resource limit. PID 0 means this process, and works even after the thread has changed its user.
func setLimit(pid, which int, most uint64) error {
	if err := unix.Prlimit(pid, which, &unix.Rlimit{Cur: most, Max: most}, nil); err != nil && !errors.Is(err, unix.ESRCH) { // it has ended
		return fmt.Errorf("apply the release's resource limits: %w", err)
	}
	return nil
}

// explainOOM adds the memory limit to the error of a release that was killed for exceeding it.
func (c *Command) explainOOM(err error, killed bool) error {
	if err == nil || c.Limits.MemoryMB == 0 || !killed {
		return err
	}
	return MemoryError{Err: fmt.Errorf("it ran out of memory: deploy.limits.memory_mb is %d: %w", c.Limits.MemoryMB, err)}
}

// MemoryError is about a process that was killed for exceeding its memory limit.
type MemoryError struct{ Err error }

func (e MemoryError) Error() string { return e.Err.Error() }

func (e MemoryError) Unwrap() error { return e.Err }

// RanOutOfMemory reports whether err wraps a MemoryError.
func RanOutOfMemory(err error) bool {
	_, ok := errors.AsType[MemoryError](err)
	return ok
}
