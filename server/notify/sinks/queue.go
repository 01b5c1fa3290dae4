package sinks

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/notify"
)

const (
	maxQueued = raftfsm.MaxEventsKept // messages of one sink
	// A new leader resumes at the oldest undelivered message. To keep that within the ring of events, it skips a message once
	// maxOvertaken later ones were delivered and its app has failed for minFailing.
	maxOvertaken = 256
	minFailing   = time.Hour
	// maxSharedPause bounds the pause that all apps share after a failure other than 401 or a rate limit, in units of Pace.RetryMin.
	maxSharedPause = 10
	// probeAfter is the number of failures after which another app's message tests whether the receiver is down.
	probeAfter = 3
)

// position is a place in the region's events.
type position struct {
	index uint64
	n     int
}

// entry is an undelivered message.
type entry struct {
	*notify.Message
	at        position
	after     position // of the preceding event
	attempts  int
	overtaken int
}

// failure describes consecutive failed requests.
type failure struct {
	count          int
	status         int // of the last response; 0 if there was none
	since, retryAt time.Time
}

// aboutApp reports whether the receiver works, but refuses this app's message.
func (f failure) aboutApp() bool {
	general := []int{http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests}
	return f.status != 0 && f.status < http.StatusInternalServerError && !slices.Contains(general, f.status)
}

// queue schedules a sink's messages. Each app's stay in order, and other apps overtake one that fails. It reads no clock,
// and is not safe for concurrent use.
type queue struct {
	pace    Pace
	entries []*entry           // in the order of events
	failing map[string]failure // by app
	// Failing apps and the others are paced separately. A receiver that is down then gets few requests however many
	// apps there are, and retries cause no pause for the others.
	retries, others failure
	probes          bool // the blocker has just failed
}

// next returns the message to send now, or else how long to wait.
func (q *queue) next(now time.Time) (due *entry, wait time.Duration) {
	if blocker := q.blocker(); blocker != nil {
		if due, wait, ok := q.nextInOrder(blocker, now); ok {
			return due, wait
		}
	}
	wait = time.Hour
	for _, e := range q.entries {
		f, failing := q.failing[e.Data.App]
		left := q.others.retryAt.Sub(now)
		if failing {
			left = max(f.retryAt.Sub(now), q.retries.retryAt.Sub(now))
		}
		switch {
		case left > 0:
			wait = min(wait, left)
		case !failing:
			return e, 0
		case due == nil || f.count < q.failing[due.Data.App].count:
			due = e
		}
	}
	return due, wait
}

// blocker returns the first message that has failed without a sign that the receiver works, unless an untried one precedes it.
func (q *queue) blocker() *entry {
	passed := map[string]bool{} // apps
	for _, e := range q.entries {
		switch f, failing := q.failing[e.Data.App]; {
		case !failing:
			return nil
		case passed[e.Data.App] || f.aboutApp() || e.overtaken > 0:
			passed[e.Data.App] = true
		default:
			return e
		}
	}
	return nil
}

// nextInOrder keeps all apps' messages in order through an outage: another app gets a try only directly after the blocker
// has failed. ok is false if no other app is waiting.
func (q *queue) nextInOrder(blocker *entry, now time.Time) (due *entry, wait time.Duration, ok bool) {
	for _, e := range q.entries {
		if app := e.Data.App; app != blocker.Data.App && (due == nil || q.failing[app].count < q.failing[due.Data.App].count) {
			due = e
		}
	}
	if due == nil || q.probes {
		return due, 0, due != nil
	}
	wait = max(q.retries.retryAt.Sub(now), q.others.retryAt.Sub(now))
	if f := q.failing[blocker.Data.App]; f.status == http.StatusUnauthorized || f.status == http.StatusTooManyRequests {
		wait = max(wait, f.retryAt.Sub(now)) // git hosts ban clients that repeat these
	}
	if wait > 0 {
		return nil, wait, true
	}
	return blocker, 0, true
}

func (q *queue) overtake(entries int) {
	for _, e := range q.entries[:entries] {
		e.overtaken++
	}
}

func (q *queue) delivered(e *entry) {
	q.probes = false
	q.overtake(q.remove(e))
	delete(q.failing, e.Data.App)
	q.retries.count, q.others.count = 0, 0
}

// resumeAt returns the first message that a new leader must send, or nil. This leader also retries those before it.
func (q *queue) resumeAt(now time.Time) *entry {
	for _, e := range q.entries {
		if f, failing := q.failing[e.Data.App]; !failing || e.overtaken < maxOvertaken || now.Sub(f.since) < minFailing {
			return e
		}
	}
	return nil
}

// remove returns the index that e had.
func (q *queue) remove(e *entry) int {
	i := slices.Index(q.entries, e)
	q.entries = slices.Delete(q.entries, i, i+1)
	return i
}

// failed schedules another try of a message of the given age, or drops it.
func (q *queue) failed(e *entry, err error, age time.Duration, now time.Time) (dropped bool) {
	refusal, ok := errors.AsType[*notify.Refusal](err)
	if !ok {
		refusal = &notify.Refusal{}
	}
	wait := max(retry.Pause(e.attempts, q.pace.RetryMin, q.pace.RetryMax), refusal.After)
	f, again := q.failing[e.Data.App]
	shared := &q.retries
	if !again {
		f.since, shared = now, &q.others
	}
	e.attempts++
	f.count++
	f.status, f.retryAt = refusal.Status, now.Add(wait)
	dropped = refusal.Final() && e.attempts >= FinalTries || age+wait > q.pace.GiveUp
	if dropped {
		q.remove(e)
		f.retryAt = now
	} else if again || !f.aboutApp() {
		shared.retryAt = now.Add(retry.Pause(shared.count, q.pace.RetryMin, min(maxSharedPause*q.pace.RetryMin, q.pace.RetryMax)))
	}
	shared.count++
	shared.status = f.status
	if refusal.After > 0 && !dropped { // a rate limit applies to all apps
		q.retries.retryAt, q.others.retryAt = now.Add(refusal.After), now.Add(refusal.After)
	}
	q.failing[e.Data.App] = f
	q.probes = f.count >= probeAfter && refusal.After == 0 && q.blocker() == e
	return dropped
}

// expire forgets the failures of apps that have had no message for Pace.GiveUp.
func (q *queue) expire(now time.Time) {
	maps.DeleteFunc(q.failing, func(_ string, f failure) bool { return now.Sub(f.retryAt) > q.pace.GiveUp })
}
