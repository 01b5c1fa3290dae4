package schedule

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/schedule/due"
)

const (
	roundEvery = 500 * time.Millisecond
	// While nothing is due, planning takes at most one part in restFactor of the time.
	restFactor, maxRest = 50, 3 * time.Second

	askWithin  = 15 * time.Second
	retryAfter = 2 * time.Second // if no machine can take a run
	// maxAsked bounds the requests to machines that run at once, and maxAskedInRound those that a round begins. That spreads
	// the runs of a full hour, so that they do not delay deployments.
	maxAsked        = 32
	maxAskedInRound = 256
)

// leading is the state of one term. The loop owns it.
type leading struct {
	*Service
	term    *replica.Term
	planner due.Planner
	asking  map[due.Job]*contact
	changes []raftfsm.ScheduleChange // from answers, for the next round

	plannedIndex     uint64
	wake, restsUntil time.Time

	answers chan func() // to be applied by the loop
	places  chan struct{}
	workers sync.WaitGroup
}

// contact is the state of the requests about one job.
type contact struct {
	busy        bool // until the answer is committed
	notBefore   time.Time
	silentSince time.Time
}

// Lead starts and follows runs for one term.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	l := &leading{Service: s, term: t, asking: map[due.Job]*contact{}, answers: make(chan func()), places: make(chan struct{}, maxAsked)}
	defer l.workers.Wait()
	tick := time.NewTicker(roundEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case apply := <-l.answers:
			apply()
		case <-tick.C:
			l.round(ctx)
		}
	}
}

func (l *leading) round(ctx context.Context) {
	l.commit(ctx, l.changes)
	l.changes = nil
	plan := l.plan()
	l.commit(ctx, plan.Changes)

	known, room := l.asking, maxAskedInRound
	l.asking = map[due.Job]*contact{}
	for job, c := range known {
		if c.busy {
			l.asking[job], room = c, room-1
		}
	}
	ask := func(job due.Job, request func(context.Context, *contact) func()) {
		c := known[job]
		if c == nil {
			c = &contact{}
		}
		if l.asking[job] = c; !c.busy && room > 0 && !l.term.Now().Before(c.notBefore) {
			room--
			l.ask(ctx, c, request)
		}
	}
	// Runs that are on record come first, and among them those that have waited longest.
	open := l.replica.View().OpenRuns()
	waitsSince := func(run *starling.JobRun) time.Time {
		if c := known[due.JobOf(run)]; c != nil {
			return c.notBefore
		}
		return time.Time{}
	}
	slices.SortStableFunc(open, func(a, b *starling.JobRun) int { return waitsSince(a).Compare(waitsSince(b)) })
	reserved := min(len(plan.Starts), room/3) // many long runs must not keep others from starting
	room -= reserved
	for _, run := range open {
		ask(due.JobOf(run), func(ctx context.Context, c *contact) func() { return l.follow(ctx, c, run) })
	}
	room += reserved
	for _, start := range plan.Starts {
		ask(start.Job, func(ctx context.Context, c *contact) func() { return l.place(ctx, c, &start) })
	}
}

// plan visits every app, so it does that only when a run is due, or when the state has changed and it has rested.
func (l *leading) plan() due.Plan {
	v, now := l.replica.View(), l.term.Now()
	if (l.wake.IsZero() || now.Before(l.wake)) && (v.Index() == l.plannedIndex || now.Before(l.restsUntil)) {
		return due.Plan{}
	}
	plan := l.planner.Plan(v, now)
	l.wake, l.plannedIndex, l.restsUntil = plan.Wake, v.Index(), now.Add(min(restFactor*l.term.Now().Sub(now), maxRest))
	if len(plan.Changes) > 0 { // their commit may fail
		l.wake = now
	}
	return plan
}

// ask runs a request in the background. The loop then calls the function that the request returns.
func (l *leading) ask(ctx context.Context, c *contact, request func(context.Context, *contact) func()) {
	c.busy = true
	l.workers.Go(func() {
		l.places <- struct{}{}
		asking, cancel := context.WithTimeout(ctx, askWithin)
		apply := request(asking, c)
		cancel()
		<-l.places
		select {
		case l.answers <- func() { c.busy = false; apply() }:
		case <-ctx.Done():
		}
	})
}

// place finds a machine for a run.
func (l *leading) place(ctx context.Context, c *contact, start *due.Start) func() {
	on, err := l.machines.MachineForJob(ctx, start.Release, start.Name)
	return func() {
		if *c = (contact{}); err != nil {
			c.notBefore = l.term.Now().Add(retryAfter)
			l.planner.Obstructed(start, strings.TrimSuffix(err.Error(), ": "+starling.ErrConflict.Error()))
			return
		}
		l.changes = append(l.changes, raftfsm.ScheduleChange{Add: start.On(on.Region, on.Machine, on.Deployment)})
	}
}

// follow hands a run to its machine, or asks what has become of it.
func (l *leading) follow(ctx context.Context, c *contact, run *starling.JobRun) func() {
	outcome, err := l.machines.AskOfJobRun(ctx, run, due.MayStart(run, l.term.Now()))
	return func() {
		now := l.term.Now()
		if err == nil {
			c.silentSince = time.Time{}
		} else if c.silentSince.IsZero() {
			c.silentSince = now
		}
		c.notBefore = now.Add(due.AskAgainAfter(run, now))
		if next := due.Update(run, due.Answer{Outcome: outcome, SilentSince: c.silentSince, Gone: errors.Is(err, starling.ErrNotFound)}, now); next != nil {
			if l.changes = append(l.changes, raftfsm.ScheduleChange{Update: next}); !next.Open() {
				*c = contact{}
			}
		}
	}
}

// commit drops changes after an error, because the next rounds find them again.
func (l *leading) commit(ctx context.Context, changes []raftfsm.ScheduleChange) {
	for batch := range slices.Chunk(changes, raftfsm.MaxScheduleChanges) {
		if _, err := l.replica.Propose(ctx, l.term.Actor(), raftfsm.TypeSchedulesUpdate, raftfsm.SchedulesUpdate{Changes: batch}); err != nil {
			l.replica.Logger.Debug("cannot record the runs of scheduled jobs", "err", err)
			return
		}
	}
}
