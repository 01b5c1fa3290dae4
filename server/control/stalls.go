package control

import (
	"slices"
	"sync"
	"time"
)

// The server reads a term's clock at least every pulseEvery. A gap of stalledAfter means that the leader's process was
// not running.
const (
	stalledAfter = time.Second
	maxStalls    = 16 // beyond this, the oldest two are merged
)

// stall is a period in which the leader's process did not run, because it was suspended or starved of CPU.
type stall struct {
	until time.Time
	took  time.Duration
}

// Stalls records the leader's stalls during a term. Messages from workers, cells and regions wait in its sockets
// during a stall, so that time must not count towards their timeouts.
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

// Watch enables stall detection. From then on, the caller must call Ran every pulseEvery.
func (s *Stalls) Watch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran = now
}

// Ran records that the leader is running. After a stall it shifts last-heard times forward, so that no peer appears to
// have timed out. The first goroutine to read the clock does this, before any timeout is evaluated.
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
		r.Workers.stalled(now, took)
		r.Election.stalled(now, took)
	}
	s.ran = now
}

// moved shifts a timestamp forward by a stall's duration, to now at most. The zero time stays zero.
func moved(at, now time.Time, took time.Duration) time.Time {
	if at.IsZero() {
		return at
	}
	if at = at.Add(took); at.After(now) {
		return now
	}
	return at
}

// since returns the time elapsed since at, excluding stalls. Now is read before the other observations, so a later
// timestamp gives 0.
func (o *Observations) since(at time.Time) time.Duration {
	ago := o.Now.Sub(at)
	for _, s := range o.stalls {
		if at.Before(s.until) {
			ago -= s.took
		}
	}
	return max(0, ago)
}
