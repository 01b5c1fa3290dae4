package proc

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StopOf returns the signal that asks a release to end, and how long it then has.
func StopOf(d *starling.DeploySpec) (unix.Signal, time.Duration) {
	name, grace := d.StopOrDefault()
	return unix.SignalNum(name), grace
}

// Restarts counts how often a child was started again without running for a while. Its pauses are exactly those
// that the app file sets, which package retry would shorten by chance.
type Restarts struct {
	Policy starling.Restart // without zero fields
	Made   int
	pause  time.Duration // the last
}

// Next returns after what pause a child that has run for a while is started again, and
// whether it is at all.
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
