// Package stalls records the periods in which a leader's process did not run, so that they count towards no timeout.
package stalls

import (
	"slices"
	"sync"
	"time"
)

// The server reads a term's clock several times a second. A gap of stalledAfter means that the leader's process was
// not running.
const (
	stalledAfter = time.Second
	maxStalls    = 16 // beyond this, the oldest two are merged
)

// Period is a period in which the leader's process did not run, because it was suspended or starved of CPU.
type Period struct {
	Until time.Time
	Took  time.Duration
}

// Record records the leader's stalls during a term. Messages from workers, cells and regions wait in its sockets
// during a stall, so that time must not count towards their timeouts.
type Record struct {
	mu   sync.Mutex
	ran  time.Time // when the clock was last read; zero: it is not read regularly, as on virtual time
	past []Period  // oldest first; replaced, never changed
}

// All returns the stalls so far, read only.
func (s *Record) All() []Period {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.past
}

// Watch enables stall detection. From then on, the caller must call Ran well within stalledAfter of its last call.
func (s *Record) Watch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran = now
}

// Ran records that the leader is running. After a stall it calls stalled, and blocks other callers until that returns.
func (s *Record) Ran(now time.Time, stalled func(took time.Duration)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ran.IsZero() || !now.After(s.ran) {
		return
	}
	if took := now.Sub(s.ran); took >= stalledAfter {
		s.past = append(slices.Clip(s.past), Period{now, took})
		if n := len(s.past); n > maxStalls {
			s.past = slices.Concat([]Period{{s.past[1].Until, s.past[0].Took + s.past[1].Took}}, s.past[2:])
		}
		stalled(took)
	}
	s.ran = now
}

// Elapsed returns the time from at to now without the given stalls, and 0 if at is later.
func Elapsed(at, now time.Time, past []Period) time.Duration {
	ago := now.Sub(at)
	for _, s := range past {
		if at.Before(s.Until) {
			ago -= s.Took
		}
	}
	return max(0, ago)
}

// Shift shifts a timestamp forward by a stall's duration, to now at most. The zero time stays zero.
func Shift(at, now time.Time, took time.Duration) time.Time {
	if at.IsZero() {
		return at
	}
	if at = at.Add(took); at.After(now) {
		return now
	}
	return at
}
