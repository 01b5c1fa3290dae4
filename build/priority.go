package build

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A build gives way to the agent beside it, whose heartbeats and transfers many wait for: of
// a processor that both want it gets a quarter, and its reads and writes are the last of the
// ordinary ones. Nothing slows it down while nobody else wants to run.
const (
	buildNice    = 5
	buildIOPrio  = 2<<13 | 7 // linux/ioprio.h: best effort, the lowest; "idle" could wait for ever
	ioprioThread = 1         // IOPRIO_WHO_PROCESS, which means a thread
	lowestNice   = 19
)

// giveWay lowers the priority of the calling thread, and so of all that it starts from now
// on. There is no way back for users who are not root: the thread must end after that.
func giveWay() error {
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, 0) // 20 less what it is
	if err == nil {
		err = unix.Setpriority(unix.PRIO_PROCESS, 0, min(20-raw+buildNice, lowestNice))
	}
	if err != nil {
		return fmt.Errorf("lowering the CPU priority: %w", err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioprioThread, 0, buildIOPrio); errno != 0 {
		return fmt.Errorf("lowering the I/O priority: %w", errno)
	}
	return nil
}

// sessions lowers the share of sessions that builds begin. Where the kernel groups processes
// by session (sched_autogroup_enabled) a process's own priority counts within its session
// only, and a new session starts with a full share.
type sessions map[int]bool // those that are done

func (s sessions) lower(p proc) {
	if s[p.session] {
		return
	}
	// An error is one of: no such grouping; the process has ended; or, for users who are not
	// root, another change a moment ago, after which the next look tries again.
	err := os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", p.pid), fmt.Append(nil, buildNice), 0)
	s[p.session] = err == nil || errors.Is(err, os.ErrNotExist) && unix.Kill(p.pid, 0) == nil
}
