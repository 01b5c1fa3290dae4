package control

import (
	"slices"
	"sync"
	"time"
)

// A term's clock is read at least every pulseEvery. Where nobody read it for stalledAfter,
// the leader's process did not run.
const (
	stalledAfter = time.Second
	maxStalls    = 16 // that are remembered apart; the oldest two become one
)

// stall is a time in which the leader's process did not run: it was stopped, or got no turn
// on a busy computer.
type stall struct {
	until time.Time
	took  time.Duration
}

// Stalls remembers those of a term. What workers, cells and regions said meanwhile waits in
// the leader's sockets, so a stall is nobody's silence.
type Stalls struct {
	mu   sync.Mutex
	ran  time.Time // when the clock was last read; zero: it is not read regularly, as on virtual time
	past []stall   // oldest first; replaced, never changed
}

// all returns the stalls so far, read only.
func (s *Stalls) all() []stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.past
}

// Watch begins to look out for stalls: from here on Ran is called every pulseEvery.
func (s *Stalls) Watch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran = now
}

// Ran notes that the leader runs. After a stall it moves on what was heard before that, so
// that nobody seems to have been silent meanwhile; whoever reads the clock first does
// this, before anybody can judge by it.
func (r *LeaderState) Ran(now time.Time) {
	s := &r.Stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ran.IsZero() || !now.After(s.ran) {
		return
	}
	if took := now.Sub(s.ran); took >= stalledAfter {
		s.past = append(slices.Clip(s.past), stall{now, took})
		if n := len(s.past); n > maxStalls {
			s.past = slices.Concat([]stall{{s.past[1].until, s.past[0].took + s.past[1].took}}, s.past[2:])
		}
		r.Cells.stalled(now, took)
		r.Dirs.stalled(now, took)
		r.Election.stalled(now, took)
	}
	s.ran = now
}

// moved returns when something was heard, moved on by a stall that ends now; zero stays zero.
func moved(at, now time.Time, took time.Duration) time.Time {
	if at.IsZero() {
		return at
	}
	if at = at.Add(took); at.After(now) {
		return now
	}
	return at
}

// since is how long ago something was, without the time in which the leader did not run. Now
// was read before the rest was gathered: what is newer than that is of this moment.
func (o *Observations) since(at time.Time) time.Duration {
	ago := o.Now.Sub(at)
	for _, s := range o.stalls {
		if at.Before(s.until) {
			ago -= s.took
		}
	}
	return max(0, ago)
}
