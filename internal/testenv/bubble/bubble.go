// Package bubble runs tests on virtual time, safely under the race detector. Only tests import it.
//
// In Go 1.26 all timers of a synctest bubble share one race detector context. A timer that is already due
// runs on the thread that reads its channel, so two threads can use that context at once and crash the
// test binary (see go.dev/issue/78156). With a single P they cannot. The detector follows
// happens-before order, so it still reports races.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// running counts the bubbles of parallel tests. GOMAXPROCS belongs to the process, so this does too.
var running struct {
	sync.Mutex
	count, procs int
}

// Test is synctest.Test. Under the race detector, GOMAXPROCS is 1 while any bubble runs.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceEnabled {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

func enter() {
	running.Lock()
	defer running.Unlock()
	if running.count++; running.count == 1 {
		running.procs = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	running.Lock()
	defer running.Unlock()
	if running.count--; running.count == 0 {
		runtime.GOMAXPROCS(running.procs)
	}
}
