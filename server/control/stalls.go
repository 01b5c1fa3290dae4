package control

import (
	"time"

	"github.com/starlingdeploy/starling/server/control/internal/stalls"
)

// Ran records that the leader is running. After a stall it shifts last-heard times forward, so that no peer appears to
// have timed out. The first goroutine to read the clock does this, before any timeout is evaluated.
func (r *LeaderState) Ran(now time.Time) {
	r.Stalls.Ran(now, func(took time.Duration) {
		r.Cells.Stalled(now, took)
		r.Dirs.Stalled(now, took)
		r.Workers.Stalled(now, took)
		r.Election.Stalled(now, took)
	})
}

// since returns the time elapsed since at, excluding stalls. Now is read before the other observations, so a later
// timestamp gives 0.
func (o *Observations) since(at time.Time) time.Duration { return stalls.Elapsed(at, o.Now, o.stalls) }
