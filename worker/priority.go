package worker

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Builds run at a lower priority than the agent, whose heartbeats and transfers other nodes wait for. A build gets a
// quarter of a contended CPU, and the lowest best-effort I/O priority. Without contention it runs at full speed.
const (
	buildNice    = 5
	buildIOPrio  = 2<<13 | 7 // linux/ioprio.h: best effort, the lowest; "idle" could wait for ever
	ioprioThread = 1         // IOPRIO_WHO_PROCESS, which means a thread
	lowestNice   = 19
)

// giveWay lowers the priority of the calling thread and of the processes that it starts afterwards. Only root can undo
// this, so the thread must not be reused.
func giveWay() error {
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, 0) // the system call returns 20 minus the nice value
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
type sessions map[int]bool // true once a session has been handled

func (s sessions) lower(p proc) {
	if s[p.session] {
		return
	}
	// The write fails if autogroups are unsupported, the process has exited, or the kernel rate-limits a non-root user. In
	// the last case the next scan retries.
	err := os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", p.pid), fmt.Append(nil, buildNice), 0)
	s[p.session] = err == nil || errors.Is(err, os.ErrNotExist) && unix.Kill(p.pid, 0) == nil
}
