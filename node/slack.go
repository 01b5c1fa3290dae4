package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
)

// timerSlackNS is how long the kernel may delay the timers of a process that transfers bulk data and does not run
// Raft. The Go runtime's monitor thread wakes every 20 µs while other threads are busy, and for a while after each
// idle period. With packets every few milliseconds, that took up to a tenth of a machine's CPU time. Apps keep the
// default slack.
const timerSlackNS = "1000000"

// LoosenTimers raises the timer slack to reduce wake-ups, except on servers. Call it at startup: a new thread
// inherits the slack of the thread that creates it. It needs CAP_SYS_NICE.
func (c *Config) LoosenTimers() error {
	if c.settings.server != nil {
		return nil
	}
	return setSlack(timerSlackNS)
}

// saturatedSlackNS applies to the monitor thread while CPU is the limit. It polls even while the other threads wait for a core,
// which caused half of all context switches on a busy host. At other times it must notice blocking system calls sooner.
const saturatedSlackNS = "10000000"

// WatchLoad lets transfers adapt to the CPU load of the process, which must run no other agent.
func (c *Config) WatchLoad(log *slog.Logger) {
	c.load = cpuload.New(func(saturated bool) {
		slack := timerSlackNS
		if saturated {
			slack = saturatedSlackNS
		}
		var err error
		if c.settings.server == nil {
			err = setSlack(slack)
		}
		log.Debug("the CPU load changed", "saturated", saturated, "error", err)
	})
}

// setSlack gives the runtime's monitor thread the given slack, and all others timerSlackNS.
func setSlack(monitorNS string) error {
	dir, err := os.Open("/proc/self/task")
	if err != nil {
		return fmt.Errorf("loosen timers: %w", err)
	}
	threads, err := dir.Readdirnames(0) // in order of creation
	if err := errors.Join(err, dir.Close()); err != nil {
		return fmt.Errorf("loosen timers: %w", err)
	}
	for i, thread := range threads {
		slack := timerSlackNS
		if i == 1 { // the runtime starts its monitor before any other thread
			slack = monitorNS
		}
		err := os.WriteFile(filepath.Join("/proc", thread, "timerslack_ns"), []byte(slack), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) { // ErrNotExist: the thread has exited
			return fmt.Errorf("loosen timers: %w", err)
		}
	}
	return nil
}
