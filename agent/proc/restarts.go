package proc

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StopOf returns a release's stop signal and grace period.
func StopOf(d *starling.DeploySpec) (unix.Signal, time.Duration) {
	name, grace := d.StopOrDefault()
	return unix.SignalNum(name), grace
}

// Restarts applies a restart policy, and counts the restarts since the last long run. It does not use package retry,
// whose jitter would shorten the delays that the app file sets.
type Restarts struct {
	Policy starling.Restart // with defaults applied
	Made   int
	pause  time.Duration // the previous delay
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
