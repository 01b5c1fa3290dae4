package load

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	scheduleEvery  = 100 * time.Millisecond
	minPoll        = 500 * time.Millisecond
	maxPoll        = 3 * time.Second
	requestTimeout = 30 * time.Second
	stalledAfter   = 30 * time.Second // then a step no longer counts as concurrent, so that the load continues
	settleTimeout  = time.Minute      // for working machines to match a reported outcome
)

// cluster is what differs between an existing cluster and a local one.
type cluster interface {
	api(a *appPlan) *client.Client
	// submit makes one change to the records' apps, and sets the IDs of their deployments.
	submit(ctx context.Context, records []*record) error
	// mismatches lists what contradicts the outcome of a deployment.
	mismatches(r *record) []string
	endState(ctx context.Context, apps []*app) (endState, error)
}

// clock measures the time since the start of the run.
type clock time.Time

func (c clock) now() time.Duration { return time.Since(time.Time(c)) }

type driver struct {
	cfg      *config
	cluster  cluster
	apps     []*app
	clock    clock
	tell     trial.Progress
	versions atomic.Int64
}

// prepare deploys the first release of every app. One goes ahead, so that wrong targets or permissions fail early.
func (d *driver) prepare(ctx context.Context) error {
	steps := firstReleases(len(d.apps))
	for _, part := range [][]step{steps[:1], steps[1:]} {
		records := d.run(ctx, "first releases", part, 0, nil)
		switch s := summarize(records, len(part), nil); {
		case ctx.Err() != nil:
			return ctx.Err()
		case len(s.Problems) > 0:
			p := s.Problems[0]
			return fmt.Errorf("the first release of %s did not ship (%s): %s", p.App, p.Outcome, cmp.Or(p.Error, p.Reason, fmt.Sprint(p.Mismatches)))
		case s.NotSubmitted > 0:
			return errors.New("the first releases took longer than --duration")
		}
	}
	return nil
}

// interval is the least average time between two measured deployments.
func (c *config) interval() time.Duration {
	return time.Duration(float64(time.Second) / cmp.Or(c.rate, max(1, float64(c.deployments)/60)))
}

// run executes steps in order, except that a step whose app is busy lets others pass. It returns their records in the
// order of submission. started, if set, receives the share of the deployments that have started.
func (d *driver) run(ctx context.Context, title string, steps []step, interval time.Duration, started func(share float64)) (records []*record) {
	type finished struct {
		app     int
		records []*record
	}
	total, submitted, start := 0, 0, d.clock.now()
	for _, s := range steps {
		total += len(s.apps)
	}
	pending, done := slices.Clone(steps), make(chan finished)
	active := map[int]time.Duration{} // start times by first app: the apps of two steps are equal or disjoint
	for len(pending)+len(active) > 0 {
		now := d.clock.now()
		if ctx.Err() != nil || now-start > d.cfg.duration {
			pending = nil
		}
		i := slices.IndexFunc(pending, func(s step) bool { _, busy := active[s.apps[0]]; return !busy })
		if i >= 0 && countSince(active, now-stalledAfter) < d.cfg.concurrency && now-start >= time.Duration(submitted)*interval {
			s := pending[i]
			pending, active[s.apps[0]] = slices.Delete(pending, i, i+1), now
			go func() { done <- finished{s.apps[0], d.execute(ctx, s)} }()
			if submitted += len(s.apps); started != nil {
				started(float64(submitted) / float64(total))
			}
			continue
		}
		d.tell.Tell(title, float64(len(records)), float64(total), "deployments")
		select {
		case f := <-done:
			delete(active, f.app)
			records = append(records, f.records...)
		case <-time.After(scheduleEvery):
		}
	}
	slices.SortStableFunc(records, func(a, b *record) int { return cmp.Compare(a.submitted, b.submitted) })
	return records
}

func countSince(starts map[int]time.Duration, since time.Duration) (n int) {
	for _, start := range starts {
		if start >= since {
			n++
		}
	}
	return n
}

func (d *driver) execute(ctx context.Context, s step) []*record {
	first := d.apps[s.apps[0]]
	if s.kind == stepRollback && len(first.releases) < 2 {
		s.kind = stepCommit
	}
	records, perChange := make([]*record, len(s.apps)), len(s.apps)
	for i, index := range s.apps {
		records[i] = &record{app: d.apps[index].appPlan, kind: s.kind, version: version(d.versions.Add(1))}
		if s.kind == stepBurst {
			records[i].later, perChange = records[i+1:], 1
		}
	}
	var following sync.WaitGroup
	for change := range slices.Chunk(records, perChange) {
		submitted := d.clock.now()
		err := d.submit(ctx, first, change)
		for _, r := range change {
			r.submitted, r.accepted, r.ended = submitted, d.clock.now(), d.clock.now()
			if r.deployment.ID == "" {
				r.problem = cmp.Or(err, errors.New("the push created no deployment for this app")).Error()
				continue
			}
			following.Go(func() { d.follow(ctx, r) })
		}
	}
	following.Wait()
	for i, r := range records {
		d.apps[s.apps[i]].add(r)
		if r.kind != stepBad && !r.shipped() && ctx.Err() == nil {
			d.cfg.log.Warn("not shipped", "app", r.app.name, "id", r.deployment.ID, "outcome", r.outcome(), "reason", cmp.Or(r.problem, r.deployment.Reason))
		}
	}
	return records
}

func (d *driver) submit(ctx context.Context, a *app, change []*record) error {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.timeout)
	defer cancel()
	r := change[0]
	if r.kind != stepRollback {
		return d.cluster.submit(ctx, change)
	}
	previous := a.releases[len(a.releases)-2]
	r.version = previous.version
	return r.create(ctx, func(ctx context.Context, key string) (*starling.Deployment, error) {
		return d.cluster.api(r.app).Rollback(ctx, a.name, previous.deployment.Generation.Sequence, key)
	})
}

// create retries a submission with one idempotency key.
func (r *record) create(ctx context.Context, submit func(ctx context.Context, key string) (*starling.Deployment, error)) error {
	key := rand.Text()
	return whileUnavailable(ctx, func(ctx context.Context) error {
		d, err := submit(ctx, key)
		if err == nil {
			r.deployment = *d
		}
		return err
	})
}

// whileUnavailable repeats a request until it is answered or ctx ends.
func whileUnavailable(ctx context.Context, request rig.Task) error {
	return rig.Retry{MinPause: minPoll, MaxPause: maxPoll, Timeout: requestTimeout}.WhileUnavailable(ctx, request)
}

// poll calls done less and less often, until it returns true or the timeout passes.
func poll(ctx context.Context, timeout time.Duration, done func() bool) {
	for start := time.Now(); !done() && time.Since(start) < timeout; {
		if retry.Sleep(ctx, min(maxPoll, max(minPoll, time.Since(start)/5))) != nil {
			return
		}
	}
}

// follow waits for a deployment's end, and then for the machines to match it.
func (d *driver) follow(ctx context.Context, r *record) {
	cancelAfter := d.cfg.timeout
	if r.app.serves != nil { // its waves wait for traffic; cancelling it would hide whether it ships
		cancelAfter *= 2
	}
	poll(ctx, cancelAfter, func() bool {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if latest, err := d.cluster.api(r.app).Deployment(ctx, r.deployment.ID); err != nil {
			r.problem = err.Error()
		} else {
			r.deployment, r.problem = *latest, ""
		}
		return !r.unended()
	})
	r.ended = d.clock.now()
	if r.unended() { // cancel it, so that it does not block the app's next steps
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if _, err := d.cluster.api(r.app).Act(ctx, r.deployment.ID, starling.ActionCancel); err != nil {
			r.problem = "cancel: " + err.Error()
		}
		return
	}
	// The server's duration excludes the polling delay, and needs no synchronized clocks.
	r.ended = min(r.ended, r.accepted+r.deployment.EndedAt.Sub(r.deployment.CreatedAt))
	r.overdue = r.app.serves != nil && r.ended-r.accepted > d.cfg.timeout
	if r.succeeded() || r.kind == stepBad {
		poll(ctx, settleTimeout, func() bool {
			r.late = len(r.mismatches) > 0
			r.mismatches = d.cluster.mismatches(r)
			return len(r.mismatches) == 0
		})
	}
}

// catchUp waits until every machine runs what it should, or the timeout passes.
func (d *driver) catchUp(ctx context.Context) (state endState, err error) {
	d.tell.Tell("waiting for machines to catch up", 0, 0, "")
	start := d.clock.now()
	poll(ctx, d.cfg.timeout, func() bool {
		state, err = d.cluster.endState(ctx, d.apps)
		return err == nil && state.MachinesWrong == 0
	})
	state.CatchUpS = seconds(d.clock.now() - start)
	return state, cmp.Or(ctx.Err(), err)
}
