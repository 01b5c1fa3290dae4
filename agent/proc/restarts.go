package proc

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StopOf returns a release's stop signal and grace period.
func StopOf(d *starling.DeploySpec) (unix.Signal, time.Duration) {
	name, grace := d.StopOrDefault()
	return unix.SignalNum(name), grace
}

// A worker is a process without a port. These limits tell one that has finished its work from one that does none.
const (
	// MinWorkTime is the uptime that shows that a worker has started. It is as long as a process without a health check
	// must run to be healthy, and short enough for a busy worker that exits after a number of jobs.
	MinWorkTime = time.Second
	// maxShortRuns is how many shorter runs in a row are excused. They are restarted without a delay.
	maxShortRuns = 4
)

// Restarts applies a restart policy, and counts the restarts since the last long run. It does not use package retry,
// whose jitter would shorten the delays that the app file sets.
type Restarts struct {
	Policy starling.Restart // with defaults applied
	Made   int
	pause  time.Duration // the previous delay
	short  int           // exits with 0 since the last run of MinWorkTime
}

// Finished reports whether a worker has exited as queue workers do at their limit of time, jobs or memory: with status 0,
// and without leaving processes behind. It is then started again at once. Any other exit is a crash, and goes to Next.
// So does the exit of a worker that keeps exiting as soon as it starts. p must be done, and ran is its uptime.
func (r *Restarts) Finished(p *Process, ran time.Duration) bool {
	if ran >= MinWorkTime {
		r.short = 0
	}
	switch {
	case p.Err != nil || p.left > 0 || p.Stuck != nil:
		return false
	case ran >= MinWorkTime:
		r.Made, r.pause = 0, 0
	default:
		r.short++
	}
	return r.short <= maxShortRuns
}

// Explain adds to the error of a crash why Finished has not excused it, if the exit status does not show that.
func (r *Restarts) Explain(p *Process) error {
	if p.Err != nil || p.left > 0 || r.short <= maxShortRuns {
		return ExitError(p)
	}
	return fmt.Errorf("%w within %s of its start, %d times in a row", ExitError(p), MinWorkTime, r.short)
}

// Next returns the delay before restarting a process whose uptime was ran, and whether to restart it at all.
func (r *Restarts) Next(ran time.Duration) (pause time.Duration, again bool) {
	p := &r.Policy
	if ran >= p.Interval.D() {
		r.Made, r.pause = 0, 0
	}
	over := p.Attempts > 0 && r.Made >= p.Attempts
	switch {
	case over && p.Mode == starling.RestartFail:
		return 0, false
	case over:
		r.pause = p.MaxDelay.D()
	case r.pause == 0:
		r.pause = p.Delay.D()
	default:
		r.pause = min(2*r.pause, p.MaxDelay.D())
	}
	r.Made++
	return r.pause, true
}
