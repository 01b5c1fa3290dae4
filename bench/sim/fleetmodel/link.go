package fleetmodel

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/vclock"
)

// nearestShare is what the transfer with the nearest deadline gets of a link that others of its priority use too, as in blobcache.
const nearestShare = 0.75

// Link is a capacity that transfers share. Only those of the highest priority proceed.
type Link struct {
	Busy Meter

	clock   *vclock.Queue
	rate    float64       // units a second
	all     []*Transfer   // by priority, and then by deadline
	since   time.Duration // when the rates were assigned
	version int           // of that assignment; events of earlier ones are ignored
}

// Transfer is an amount that is on its way.
type Transfer struct {
	priority   int
	deadline   time.Duration
	left, rate float64
	done       func()
}

// NewLink returns an idle link that carries rate units a second.
func NewLink(clock *vclock.Queue, rate float64) *Link { return &Link{clock: clock, rate: rate} }

// Send starts a transfer, and calls done at its end.
func (l *Link) Send(amount float64, priority int, deadline time.Duration, done func()) *Transfer {
	t := &Transfer{priority: priority, deadline: deadline, left: amount, done: done}
	l.advance()
	i, _ := slices.BinarySearchFunc(l.all, t, func(a, b *Transfer) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.deadline, b.deadline), -1)
	})
	l.all = slices.Insert(l.all, i, t)
	l.assignRates()
	return t
}

// Cancel removes a transfer, unless it has ended.
func (l *Link) Cancel(t *Transfer) {
	if i := slices.Index(l.all, t); i >= 0 {
		l.advance()
		l.all = slices.Delete(l.all, i, i+1)
		l.assignRates()
	}
}

// advance accounts for what has moved since the rates were assigned.
func (l *Link) advance() {
	if len(l.all) > 0 {
		l.Busy.Add(l.since, l.clock.Now)
	}
	elapsed := (l.clock.Now - l.since).Seconds()
	for _, t := range l.all {
		t.left -= t.rate * elapsed
	}
	l.since = l.clock.Now
}

// assignRates also schedules the end of the first transfer.
func (l *Link) assignRates() {
	l.version++
	if len(l.all) == 0 {
		return
	}
	top := 0
	for top < len(l.all) && l.all[top].priority == l.all[0].priority {
		top++
	}
	first := math.MaxInt32 * 1.0 // seconds; more would overflow a duration
	for i, t := range l.all {
		switch {
		case i >= top:
			t.rate = 0
			continue
		case top == 1:
			t.rate = l.rate
		case i == 0:
			t.rate = l.rate * nearestShare
		default:
			t.rate = l.rate * (1 - nearestShare) / float64(top-1)
		}
		first = min(first, max(t.left, 0)/t.rate)
	}
	version := l.version
	l.clock.After(time.Duration(first*1e9)+time.Microsecond, func() {
		if l.version == version {
			l.endFinished()
		}
	})
}

func (l *Link) endFinished() {
	l.advance()
	var finished []*Transfer
	l.all = slices.DeleteFunc(l.all, func(t *Transfer) bool {
		if t.left <= 0 {
			finished = append(finished, t)
		}
		return t.left <= 0
	})
	l.assignRates()
	for _, t := range finished {
		t.done()
	}
}
