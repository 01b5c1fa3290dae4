package vclock

import "time"

// Earliest returns the time of the next event, if there is one. With it, a real clock can drive the queue.
func (q *Queue) Earliest() (time.Duration, bool) {
	if len(q.events) == 0 {
		return 0, false
	}
	return q.events[0].At, true
}
