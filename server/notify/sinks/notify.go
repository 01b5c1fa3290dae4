package sinks

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/notify"
)

// Bounds of reading the ring of events in the state. An event that leaves it unread is lost to the sink, and counted.
const (
	tellBatch  = 256  // events looked at in one go
	tellUnkept = 2048 // events passed over before the sink's cursor is saved: a quarter of the ring

)

// FinalTries is how often a message is sent that the receiver rejects as invalid.
const FinalTries = 5

// teller tells one sink, one message at a time, each until it is taken or given up.
type teller struct {
	t    *Term
	sink *starling.Sink
	stop context.CancelFunc

	mu     sync.Mutex
	at     starling.SinkProgress // its place is the last event that was read, and its Queue the previous leader's; see progress
	passed int                   // events since at was last kept
	dirty  bool                  // something was told since
	queue  queue
}

// tellers are a term's, by sink.
type tellers struct {
	mu  sync.Mutex
	all map[string]*teller
}

// show adds how a sink stands now. It returns the place up to which it has counted pending messages.
func (b *tellers) show(st *starling.SinkStatus) position {
	b.mu.Lock()
	tl := b.all[st.Name]
	b.mu.Unlock()
	if tl == nil || tl.sink.Made != st.Made {
		return position{st.Progress.Index, st.Progress.N}
	}
	tl.mu.Lock()
	defer tl.mu.Unlock()
	q := &tl.queue
	st.Progress, st.Pending = tl.progress(), len(q.entries)
	if i := slices.IndexFunc(q.entries, func(e *entry) bool { return e.attempts > 0 }); i >= 0 {
		e := q.entries[i]
		wait := max(0, time.Until(q.failing[e.Data.App].retryAt), time.Until(q.retries.retryAt))
		st.Attempt, st.Waiting, st.NextTry = e.attempts, e.ID, tl.t.now().UTC().Add(wait)
	}
	return position{tl.at.Index, tl.at.N}
}

// progress returns where a new leader must resume. The caller holds mu.
func (tl *teller) progress() starling.SinkProgress {
	p := tl.at
	p.Queue = ""
	if e := tl.queue.resumeAt(time.Now()); e != nil {
		p.Queue = tl.queue.describe(e, position{p.Index, p.N})
		p.Index, p.N = e.after.index, e.after.n
	}
	return p
}

// Run tells the region's sinks of what happens to its deployments, for one term. How far
// it has come is kept in the state now and then: the next leader tells what was told since
// again, and nothing is left out.
func (t *Term) Run(ctx context.Context) error {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer running.Wait()
	defer cancel()
	kept := t.now()
	for {
		v := t.s.replica.View()
		t.setTellers(ctx, v.Sinks(), &running)
		if now := t.now(); now.Sub(kept) >= t.s.Pace.Keep {
			kept = now
			t.keepTold(ctx)
		}
		if len(v.Sinks()) == 0 { // most regions: nothing to keep
			select {
			case <-t.s.replica.FSM.Changed(v.Index()):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := retry.Sleep(ctx, t.s.Pace.Look); err != nil {
			return err
		}
	}
}

// setTellers starts and stops tellers so that there is one for each sink.
func (t *Term) setTellers(ctx context.Context, sinks []*starling.Sink, running *sync.WaitGroup) {
	t.tellers.mu.Lock()
	defer t.tellers.mu.Unlock()
	for name, tl := range t.tellers.all {
		if !slices.ContainsFunc(sinks, func(k *starling.Sink) bool { return k.Name == name && k.Made == tl.sink.Made }) {
			tl.stop()
			delete(t.tellers.all, name)
		}
	}
	for _, k := range sinks {
		if t.tellers.all[k.Name] != nil {
			continue
		}
		tl := &teller{t: t, sink: k, at: k.Progress, queue: queue{pace: t.s.Pace, failing: map[string]failure{}}}
		if err := t.s.replica.Sealer.Open("sink "+k.Name, k.Sealed, new(notify.Target)); err != nil {
			continue // Sinks says so
		}
		tctx, stop := context.WithCancel(ctx)
		tl.stop = stop
		t.tellers.all[k.Name] = tl
		running.Go(func() { tl.run(tctx) })
	}
}

// keepTold commits how far sinks were told, all in one command. A new leader goes on from
// there: that may repeat messages, each with the ID that it had, but skips none.
func (t *Term) keepTold(ctx context.Context) {
	var cmd raftfsm.SinkProgress
	var kept []*teller
	t.tellers.mu.Lock()
	for _, tl := range t.tellers.all {
		tl.mu.Lock()
		tl.queue.expire(time.Now())
		if tl.dirty || tl.passed >= tellUnkept {
			tl.dirty, tl.passed = false, 0
			kept = append(kept, tl)
			cmd.Sinks = append(cmd.Sinks, raftfsm.SinkTold{Name: tl.sink.Name, Made: tl.sink.Made, Progress: tl.progress()})
		}
		tl.mu.Unlock()
	}
	t.tellers.mu.Unlock()
	if len(cmd.Sinks) == 0 {
		return
	}
	c, err := raftfsm.NewCommand(raftfsm.TypeSinkProgress, t.now(), t.actor, cmd)
	if err == nil {
		_, err = t.s.replica.Commit(ctx, c)
	}
	if err != nil && ctx.Err() == nil {
		t.s.replica.Logger.Debug("cannot save which events sinks were sent; retrying", "err", err)
		for _, tl := range kept {
			tl.mu.Lock()
			tl.dirty = true
			tl.mu.Unlock()
		}
	}
}

// run tells the sink of one event after another, until ctx ends.
func (tl *teller) run(ctx context.Context) {
	for ctx.Err() == nil {
		v := tl.t.s.replica.View()
		events, lost := v.EventsAfter(tl.at.Index, tl.at.N, tellBatch)
		if lost {
			tl.lost(events, v.Index())
		}
		for i := range events {
			tl.add(&events[i], tl.t.s.message(v, tl.sink, &events[i]))
		}
		tl.mu.Lock()
		due, wait := tl.queue.next(time.Now())
		tl.queue.probes = false // a later probe could follow the receiver's recovery
		tl.mu.Unlock()
		if due != nil {
			if err := tl.post(ctx, due.Message); ctx.Err() == nil {
				tl.done(due, err)
			}
		}
		if due != nil || len(events) == tellBatch {
			continue
		}
		select {
		case <-tl.t.s.replica.FSM.Changed(v.Index()):
			_ = retry.Sleep(ctx, tl.t.s.Pace.Look) // an error is ctx's, at which the loop ends
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// lost notes that events have left the ring untold.
func (tl *teller) lost(events []starling.Event, newest uint64) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	if len(events) == 0 {
		tl.at.Index, tl.at.N = newest, 0
	}
	tl.countOverflow()
}

func (tl *teller) countOverflow() {
	tl.at.Dropped++
	tl.at.LastError, tl.at.LastErrorAt = "fell too far behind: events were dropped without notification", tl.t.now().UTC()
	tl.dirty = true
}

// add moves past an event, and queues its message unless that is nil.
func (tl *teller) add(e *starling.Event, m *notify.Message) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	switch q, at := &tl.queue, (position{e.Index, e.N}); {
	case m == nil:
	case wasDelivered(tl.at.Queue, at):
		q.overtake(len(q.entries))
	default:
		if len(q.entries) == maxQueued {
			q.remove(q.entries[0])
			tl.countOverflow()
		}
		q.entries = append(q.entries, &entry{Message: m, at: at, after: position{tl.at.Index, tl.at.N}})
	}
	tl.at.Index, tl.at.N = e.Index, e.N
	tl.passed++
}

// done records the result of one try.
func (tl *teller) done(e *entry, err error) {
	now := tl.t.now().UTC()
	tl.mu.Lock()
	defer tl.mu.Unlock()
	tl.dirty = true
	if err == nil {
		tl.at.Delivered++
		tl.at.LastSuccess = now
		tl.queue.delivered(e)
		return
	}
	tl.at.LastError, tl.at.LastErrorAt = starling.Clip(fmt.Sprintf("%s: %v", e.ID, err), starling.MaxSinkErrorBytes), now
	if tl.queue.failed(e, err, now.Sub(e.Timestamp), time.Now()) {
		tl.at.Dropped++
		tl.t.s.replica.Logger.Warn("gave up on a notification", "sink", tl.sink.Name, "app", e.Data.App, "event", e.ID, "tries", e.attempts, "err", err)
	}
}

// post sends a message with the secret that the sink has now.
func (tl *teller) post(ctx context.Context, m *notify.Message) error {
	s, k := tl.t.s, tl.sink
	if now, ok := s.replica.View().Sink(k.Name); ok && now.Made == k.Made {
		k = now
	}
	var target notify.Target
	if err := s.replica.Sealer.Open("sink "+k.Name, k.Sealed, &target); err != nil {
		return err
	}
	return s.replica.Poster.Post(ctx, &target, m, tl.t.now())
}
