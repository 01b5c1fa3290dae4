// Package planemodel has the parts of the control plane that packages controlsim and daysim share: the clock and chance
// (world.go), the leader's loops around the production control.LeaderState (leader.go), and workers (worker.go).
// Each simulator supplies its own consensus and network.
package planemodel

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/vclock"
)

// Epoch is when every world begins. It is midnight.
var Epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// World is a virtual clock with seeded randomness.
type World struct {
	vclock.Queue
	Rand *rand.Rand
	Err  error // the first promise that was broken, which ends the run
}

// Wall returns the time of a correct clock.
func (w *World) Wall() time.Time { return Epoch.Add(w.Now) }

// Between draws a duration, from included.
func (w *World) Between(from, to time.Duration) time.Duration {
	return from + time.Duration(w.Rand.Int64N(int64(max(to-from, 1))))
}

// Fail records a broken promise, unless there is one.
func (w *World) Fail(format string, args ...any) {
	if w.Err == nil {
		w.Err = fmt.Errorf("at %s: %s", w.Now.Truncate(time.Millisecond), fmt.Sprintf(format, args...))
	}
}
