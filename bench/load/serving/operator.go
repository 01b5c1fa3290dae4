package serving

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// switchTime is roughly what a machine needs for a switch, besides the app's start.
const switchTime = 6 * time.Second

// operator deploys one app.
type operator struct {
	run   *run
	app   *app
	index int
	rand  *rand.Rand

	version, commands int
	uncounted         []*submission
}

type kind string

const (
	kindGood     kind = "good"
	kindBad      kind = "bad"
	kindRollback kind = "rollback"
	kindRestart  kind = "restart"
)

type submission struct {
	*starling.Deployment
	kind    kind
	unended bool
}

// prepare deploys the first releases, which are not measured. A rollback during a revert needs two. An app that stops first
// gets only one, because its switches are slow.
func (o *operator) prepare(ctx context.Context) error {
	releases := 2
	if stopsFirst(o.index) {
		releases = 1
	}
	for range releases {
		s, err := o.deploy(ctx, testapp.Release{}, "there are no visitors yet")
		if err != nil {
			return err
		}
		if err := o.awaitEnd(ctx, s); err != nil {
			return err
		}
		if s.Phase != starling.PhaseSucceeded {
			return fmt.Errorf("release %d of %s is %s: %s", o.version, o.app.name, s.Phase, s.Reason)
		}
	}
	o.uncounted = nil
	_, err := await(ctx, o.run.Timeout, func() (bool, error) {
		list, err := o.app.api.Endpoints(ctx, o.app.name, "")
		return len(list.List) >= MachinesPerApp, err
	})
	return err
}

// work takes steps until the run has enough deployments. The pauses between them let watches see crashes and churn.
func (o *operator) work(ctx context.Context) error {
	r := o.run
	for n, start := 0, time.Now(); ; n++ {
		if err := retry.Sleep(ctx, upTo(o.rand, r.FaultTime)); err != nil {
			return err
		}
		s := stepOf(o.index, n)
		if time.Since(start) > r.Duration || r.planned.Load() >= int64(r.Deployments) {
			return o.count(ctx, len(o.uncounted))
		}
		r.planned.Add(s.deployments())
		earlier := len(o.uncounted) // this step ends their watches
		if err := o.take(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", o.app.name, err)
		}
		if err := o.count(ctx, earlier); err != nil {
			return err
		}
	}
}

func (o *operator) take(ctx context.Context, step step) (err error) {
	if step.defect == testapp.LacksAssets && o.app.keep == 0 {
		step.defect = "" // no visitor loads this app's page
	}
	var s *submission
	if step.restart {
		s, err = o.submit(ctx, kindRestart, func(key string) (*starling.Deployment, error) {
			return o.app.api.Order(ctx, o.app.name, starling.OrderRestart, starling.OrderOptions{}, key)
		})
	} else {
		// Most starts are short: the mean is a quarter of the longest.
		s, err = o.deploy(ctx, testapp.Release{Defect: step.defect, StartTime: upTo(o.rand, upTo(o.rand, o.run.StartTime))}, "")
	}
	if err != nil {
		return err
	}
	within := o.run.StartTime/2 + switchTime
	if step.rollback == duringRollout {
		within *= MachinesPerApp
	} else if err := o.awaitEnd(ctx, s); err != nil || step.rollback == never {
		return err
	}
	if err := retry.Sleep(ctx, upTo(o.rand, within)); err != nil {
		return err
	}
	rollback, err := o.submit(ctx, kindRollback, func(key string) (*starling.Deployment, error) { return o.app.api.Rollback(ctx, o.app.name, 0, key) })
	if errors.Is(err, starling.ErrConflict) || errors.Is(err, starling.ErrNotFound) { // for example, there is no earlier release
		o.app.note("rollback refused: %v", err)
		o.run.planned.Add(-1)
		o.run.record(func(res *result) { res.RollbacksRefused++ })
		return o.awaitEnd(ctx, s)
	} else if err != nil {
		return err
	}
	return o.awaitEnd(ctx, rollback)
}

func (o *operator) deploy(ctx context.Context, release testapp.Release, ignoreMetrics string) (*submission, error) {
	o.version++
	release.App, release.Version = o.app.name, o.version
	k := kindGood
	if release.Defect != "" {
		k = kindBad
	}
	o.app.note("v%d needs %.1fs to start, defect %q", release.Version, release.StartTime.Seconds(), release.Defect)
	return o.submit(ctx, k, func(key string) (*starling.Deployment, error) {
		digest, err := o.app.push(ctx, release)
		if err != nil {
			return nil, err
		}
		return o.app.api.Submit(ctx, starling.Submission{App: o.app.name, Artifact: digest, IdempotencyKey: key, IgnoreMetrics: ignoreMetrics})
	})
}

func (o *operator) submit(ctx context.Context, k kind, request func(key string) (*starling.Deployment, error)) (*submission, error) {
	o.commands++
	s := &submission{kind: k}
	if _, err := await(ctx, o.run.Timeout, func() (_ bool, err error) {
		s.Deployment, err = request(fmt.Sprint(o.app.name, "-", o.commands))
		return true, err
	}); err != nil {
		return nil, fmt.Errorf("submit (%s): %w", k, err)
	}
	o.app.note("%s submitted (%s)", s.ID, k)
	o.uncounted = append(o.uncounted, s)
	return s, nil
}

// refresh reads a deployment until done returns true, or the timeout passes.
func (o *operator) refresh(ctx context.Context, s *submission, done func() bool) (bool, error) {
	return await(ctx, o.run.Timeout, func() (bool, error) {
		d, err := o.app.api.Deployment(ctx, s.ID)
		if err != nil {
			return false, err
		}
		s.Deployment = d
		return done(), nil
	})
}

// awaitEnd waits for a deployment, and for the watch of a bad release that has succeeded. It cancels one that does not end.
func (o *operator) awaitEnd(ctx context.Context, s *submission) error {
	ended, err := o.refresh(ctx, s, func() bool { return s.Phase.Terminal() })
	if err != nil {
		return err
	}
	o.app.note("%s %s %s", s.ID, s.Phase, s.Reason)
	if !ended {
		s.unended = true
		if _, err = o.app.api.Act(ctx, s.ID, starling.ActionCancel); errors.Is(err, starling.ErrConflict) {
			return nil // it has just ended
		}
	} else if s.kind == kindBad {
		_, err = o.refresh(ctx, s, func() bool { return s.RevertedBy != "" || time.Now().After(s.WatchEnd) })
	}
	return err
}

// count adds the n oldest submissions to the result.
func (o *operator) count(ctx context.Context, n int) error {
	read := func(s *submission) error {
		_, err := o.refresh(ctx, s, func() bool { return true })
		return err
	}
	for _, s := range o.uncounted[:n] {
		if !s.unended { // otherwise keep what it waited for
			if err := read(s); err != nil {
				return err
			}
		}
		if s.RevertedBy != "" {
			revert := &submission{Deployment: &starling.Deployment{ID: s.RevertedBy}}
			if err := read(revert); err != nil {
				return err
			}
			if revert.Rollback != nil {
				s.Reason = revert.Rollback.Reason
			}
		}
		o.run.record(func(res *result) {
			res.addDeployment(s)
			o.run.tell.Tell("deploying", float64(res.Deployments), float64(o.run.Deployments), "deployments")
		})
	}
	o.uncounted = o.uncounted[n:]
	return nil
}
