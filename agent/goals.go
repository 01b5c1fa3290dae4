package agent

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Pace of asking for goals.
const (
	goalsWait       = 30 * time.Second // a server answers at once when there is news
	goalsBackoffMin = 250 * time.Millisecond
	goalsBackoffMax = 15 * time.Second
)

// pollGoals asks the region's servers for goals until ctx ends.
func (a *Agent) pollGoals(ctx context.Context) {
	var index uint64
	var seen seenGoals
	failing := false
	pause := retry.Backoff{Min: goalsBackoffMin, Max: goalsBackoffMax}
	for ctx.Err() == nil {
		asked := time.Now()
		goals, err := a.askGoals(ctx, index)
		if err != nil {
			if !failing && ctx.Err() == nil {
				a.log.Warn("cannot fetch goals; apps keep running", "error", err)
			}
			failing = true
			_ = pause.Wait(ctx) // an error is ctx's, at which the loop ends
			continue
		}
		if failing {
			a.log.Info("fetching goals has recovered")
			failing = false
			pause.Reset()
		}
		early := goals.Index == index && time.Since(asked) < goalsBackoffMin
		index = goals.Index
		listed := func(names []string) bool { return slices.Contains(names, a.conf.Node.Name) }
		learned := goalsLearned{a: a, index: index, goals: goals.Goals, log: goals.Log, idle: slices.Concat(goals.Draining, goals.Cordoned),
			standing: appstate.Standing{Drained: listed(goals.Draining), Evicted: listed(goals.Evicted), Cordoned: listed(goals.Cordoned)}}
		learned.changed = seen.next(learned, time.Now())
		a.run.post(learned)
		if early { // the server does not wait for news: spare it
			_ = retry.Sleep(ctx, goalsBackoffMin)
		}
	}
}

func (a *Agent) askGoals(ctx context.Context, index uint64) (rpc.Goals, error) {
	ctx, cancel := context.WithTimeout(ctx, goalsWait+reportTimeout)
	defer cancel()
	return a.conf.Leader.Goals(ctx, index, goalsWait)
}

// goalsLearned brings the region's goals.
type goalsLearned struct {
	light
	common
	a        *Agent
	index    uint64
	goals    []*starling.Goal
	log      rpc.FeedLog // completes them
	standing appstate.Standing

	idle []string // machines that fetch no new releases

	changed []*starling.Goal // those of goals that must be applied
}

// seenGoals remembers the previous goals, so that a change of one does not cost work for every app.
type seenGoals struct {
	goals        goaldiff.Tracker
	standing     appstate.Standing
	allAppliedAt time.Time
}

// next returns the goals that e must apply: all if the machine's standing has changed, and all once in goalsWait.
func (s *seenGoals) next(e goalsLearned, now time.Time) []*starling.Goal {
	if e.standing != s.standing || now.Sub(s.allAppliedAt) >= goalsWait {
		*s = seenGoals{standing: e.standing, allAppliedAt: now}
	}
	changed, _ := s.goals.Next(e.goals)
	return changed
}

func (e goalsLearned) apply() {
	changed := e.changed
	e.changed = e.goals // applying e.a.learned again covers all goals
	e.a.learned = &e
	if e.standing.Drained {
		e.a.stepAll(e.standing)
	} else {
		defer e.a.stepAll(e.standing) // what comes back is the newest
	}
	for _, g := range changed {
		if _, staged := stagedApp(g); staged {
			continue
		}
		if g == nil || starling.CheckName("app", g.App) != nil {
			e.a.log.Error("ignoring a goal with an invalid name")
			continue
		}
		e.a.offer(appstate.Offered{Goal: g, Standing: e.standing}, e.log)
	}
	e.offerStaging(changed)
}

// offer passes a goal to its app, which it creates if the goal concerns this machine.
func (a *Agent) offer(e appstate.Offered, log rpc.FeedLog) {
	name := e.Goal.App
	p := a.apps[name]
	if hasGoal := p != nil && p.state.Record().Goal != nil; !hasGoal && !e.Goal.Lineage.Wiped.IsZero() {
		var err error
		if e.DataSince, err = appDir(filepath.Join(a.conf.DataDir, appsDir, name)).dataSince(); err != nil {
			a.log.Warn("cannot tell the age of a deleted app's data; keeping it", "app", name, "error", err)
		}
	}
	if unknown := p == nil || p.state.OnlyStages(); unknown && !e.Concerns(a.node()) {
		return
	}
	var err error
	if e.Goal, err = log.Complete(e.Goal); err != nil {
		a.log.Error("ignoring a goal that cannot be read", "app", name, "error", err)
		return
	}
	a.app(name).step(e)
}
