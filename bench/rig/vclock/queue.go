// Package vclock is the virtual clock and event queue of the simulators plane and day.
package vclock

import "time"

// Event is something that happens at a virtual time.
type Event struct {
	At  time.Duration
	Seq uint64 // in order of scheduling, for ties
	Do  func()
}

func (e *Event) before(o *Event) bool { return e.At < o.At || e.At == o.At && e.Seq < o.Seq }

// Queue is the world's clock and what is still to happen: a binary heap.
type Queue struct {
	Now    time.Duration
	seq    uint64
	events []Event
}

// After lets do happen d from now.
func (q *Queue) After(d time.Duration, do func()) { q.At(q.Now+max(d, 0), do) }

// At lets do happen at a time, or now if that has passed.
func (q *Queue) At(t time.Duration, do func()) {
	q.seq++
	q.events = append(q.events, Event{max(t, q.Now), q.seq, do})
	for i := len(q.events) - 1; i > 0; {
		up := (i - 1) / 2
		if !q.events[i].before(&q.events[up]) {
			break
		}
		q.events[i], q.events[up] = q.events[up], q.events[i]
		i = up
	}
}

// Next takes the earliest event, unless there is none before end, and moves the clock.
func (q *Queue) Next(end time.Duration) (Event, bool) {
	if len(q.events) == 0 || q.events[0].At > end {
		return Event{}, false
	}
	e, last := q.events[0], len(q.events)-1
	q.events[0] = q.events[last]
	q.events[last] = Event{}
	q.events = q.events[:last]
	for i := 0; ; {
		least := i
		for _, child := range []int{2*i + 1, 2*i + 2} {
			if child < last && q.events[child].before(&q.events[least]) {
				least = child
			}
		}
		if least == i {
			break
		}
		q.events[i], q.events[least] = q.events[least], q.events[i]
		i = least
	}
	q.Now = e.At
	return e, true
}
