package agent

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Pace of asking for goals.
const (
	goalsWait       = 30 * time.Second // a server answers at once when there is news
	goalsBackoffMin = 250 * time.Millisecond
	goalsBackoffMax = 15 * time.Second
	maxGoals        = 10_000 // of a region; more are ignored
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
		learned := goalsLearned{a: a, goals: goals.Goals, drained: listed(goals.Draining), evicted: listed(goals.Evicted), cordoned: listed(goals.Cordoned),
			idle: slices.Concat(goals.Draining, goals.Cordoned)}
		learned.unchanged = seen.next(learned, time.Now())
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
	goals    []*starling.Goal
	drained  bool // this machine is to run nothing
	evicted  bool // that includes apps which survived a drain of the first release
	cordoned bool // it keeps what it runs

	idle []string // machines that fetch no new releases

	unchanged map[*starling.Goal]bool // goals that need not be applied again
}

// seenGoals remembers the previous goals, so that a change of one does not cost work for every app.
type seenGoals struct {
	goals                      map[*starling.Goal]bool
	drained, evicted, cordoned bool
	allAppliedAt               time.Time
}

// next returns the goals that e may skip: none if the machine's standing has changed, and none once in goalsWait.
func (s *seenGoals) next(e goalsLearned, now time.Time) map[*starling.Goal]bool {
	unchanged := s.goals
	if e.drained != s.drained || e.evicted != s.evicted || e.cordoned != s.cordoned || now.Sub(s.allAppliedAt) >= goalsWait {
		*s, unchanged = seenGoals{drained: e.drained, evicted: e.evicted, cordoned: e.cordoned, allAppliedAt: now}, nil
	}
	s.goals = make(map[*starling.Goal]bool, len(e.goals))
	for _, g := range e.goals {
		s.goals[g] = true
	}
	return unchanged
}

func (e goalsLearned) apply() {
	unchanged := e.unchanged
	e.unchanged = nil // applying e.a.learned again covers all goals
	e.a.learned = &e
	if e.drained {
		e.drain()
	} else {
		defer e.drain() // what comes back is the newest
	}
	for _, g := range e.goals[:min(len(e.goals), maxGoals)] {
		if unchanged[g] {
			continue
		}
		if g == nil || starling.CheckName("app", g.App) != nil {
			e.a.log.Error("ignoring a goal with an invalid name")
			continue
		}
		if e.a.deleteFirst(g) {
			continue
		}
		p := e.a.apps[g.App]
		if p == nil {
			if e.drained || e.cordoned || !e.a.targeted(g) && !e.a.targeted(g.Baseline) {
				continue // not for this machine, and never was
			}
			p = e.a.app(g.App)
		}
		if !e.cordons(p) || g.Artifact.IsZero() || g.Stopped() && g.Stage.AtLeast(starling.StageActivate) { // an app is stopped or deleted here too
			p.learn(g)
		} else {
			p.baseline.goal = nil
		}
	}
}

// cordons reports whether an app stays as it is on this machine.
func (e goalsLearned) cordons(p *app) bool {
	return e.cordoned || e.drained && !e.evicted && p.survivesDrain()
}

func (e goalsLearned) drain() {
	e.a.each(func(p *app) {
		if !e.cordons(p) {
			p.drain(e.drained)
		}
	})
}
