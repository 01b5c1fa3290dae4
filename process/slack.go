package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return fmt.Errorf("loosen timers: %w", err)
	}
	for _, t := range threads {
		err := os.WriteFile(filepath.Join("/proc", t.Name(), "timerslack_ns"), []byte(timerSlackNS), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) { // ErrNotExist: the thread has exited
			return fmt.Errorf("loosen timers: %w", err)
		}
	}
	return nil
}
