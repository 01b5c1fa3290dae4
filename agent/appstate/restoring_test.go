package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhichGoalsGoBack(t *testing.T) {
	analysed := func(g *starling.Goal) { g.Deploy.Strategy.Traffic = new(starling.TrafficAnalysis) }
	for name, c := range map[string]struct {
		goal *starling.Goal
		want bool
	}{
		"a revert":                  {goal(3, 1, 1, asRevert, analysed), true},
		"a rollback":                {goal(3, 1, 2, asRollback), true},
		"stated as a deployment":    {goal(3, 1, 2, asRollback, func(g *starling.Goal) { g.Kind = starling.KindDeploy }), false},
		"stated as a rollback":      {goal(3, 1, 2, analysed, func(g *starling.Goal) { g.Kind = starling.KindRollback }), true},
		"of an unknown kind":        {goal(3, 1, 2, asRollback, func(g *starling.Goal) { g.Kind = "later" }), true},
		"a lower priority":          {goal(3, 1, 2, asRollback, func(g *starling.Goal) { g.Priority-- }), false},
		"a restart":                 {goal(3, 1, 1, asRevert, func(g *starling.Goal) { g.Anew = "d3" }), false},
		"a stop":                    {goal(3, 1, 1, asRevert, asStop), false},
		"an urgent deployment":      {goal(3, 3, 2, func(g *starling.Goal) { g.Priority = starling.MaxPriority }), false},
		"one that analyses traffic": {goal(3, 3, 2, asRollback, analysed), false},
	} {
		same(t, name, appstate.GoesBack(c.goal), c.want)
	}
}

func TestThePriorityMakesNoGoalUrgent(t *testing.T) {
	for kind, want := range map[starling.DeploymentKind]bool{
		starling.KindDeploy: false, starling.KindRestart: false, starling.KindRollback: true, starling.KindRevert: true, starling.KindStop: true,
	} {
		r := appstate.Record{Goal: goal(3, 3, 2, func(g *starling.Goal) { g.Kind, g.Priority = kind, starling.MaxPriority })}
		same(t, string(kind), r.Urgent(), want)
	}
}

func TestWhichActivationsRejectTheRunningRelease(t *testing.T) {
	onlyFiles := func(g *starling.Goal) { g.Deploy.Run = nil }
	second := goal(2, 2, 1)
	for name, c := range map[string]struct {
		running, next *starling.Goal
		want          bool
	}{
		"a deployment":                   {second, goal(3, 3, 2), false},
		"one of the previous artifact":   {second, goal(3, 1, 2), false},
		"a revert":                       {second, goal(3, 1, 1, asRevert), true},
		"a rollback":                     {second, goal(3, 3, 2, asRollback), true},
		"from a release with only files": {goal(2, 2, 1, onlyFiles), goal(3, 1, 1, asRevert), false},
		"to a release with only files":   {second, goal(3, 1, 1, asRevert, onlyFiles), false},
		"a missed revert":                {second, goal(4, 4, 1, beforeWave, withBaseline(goal(3, 1, 1, asRevert))), true},
		"a missed deployment":            {second, goal(4, 4, 3, beforeWave, withBaseline(goal(3, 3, 3, asRevert))), false},
	} {
		s := serving(t, c.running, 1, 3)
		s.send(offer(c.next))
		e := emitted[appstate.Activate](s)
		same(t, name, e, appstate.Activate{Goal: e.Goal, RejectsPrevious: c.want})
	}
}

func TestActivationKnowsThatThePreviousReleaseFails(t *testing.T) {
	s := serving(t, goal(1, 1, 0), 2)
	s.Observe(timingOut)
	s.send(offer(goal(2, 2, 1)))
	same(t, "it is unhealthy", emitted[appstate.Activate](s).PreviousFails, true)

	s = serving(t, goal(1, 1, 0), 2, 3)
	s.send(offer(goal(2, 2, 1)), appstate.Switched{Running: goal(1, 1, 0), Problem: errExited}, offer(goal(3, 3, 2)))
	same(t, "it has failed here", emitted[appstate.Activate](s).PreviousFails, true)
}

func TestHowANewerGoalCancelsAnActivation(t *testing.T) {
	for name, c := range map[string]struct {
		next                  *starling.Goal
		hurry, previousWanted bool
	}{
		"a revert":                    {goal(3, 1, 1, asRevert), true, true},
		"one with other settings":     {goal(3, 1, 1, asRevert, withEnv), true, false},
		"a rollback that is not here": {goal(3, 9, 1, asRollback), false, false},
		"the running release":         {goal(3, 1, 1), false, true},
		"before its wave":             {goal(3, 1, 1, beforeWave), false, false},
		"a stop":                      {goal(3, 1, 1, asRevert, asStop), false, false},
	} {
		s := serving(t, goal(1, 1, 0), 2)
		s.send(offer(goal(2, 2, 1)), offer(c.next))
		same(t, name, emitted[appstate.Cancel](s), appstate.Cancel{Cause: "superseded by a newer goal", Hurry: c.hurry, PreviousWanted: c.previousWanted})
	}
}

func TestReleaseKeptAfterAnInterruptionIsActivatedAgain(t *testing.T) {
	adopter, revert := goal(3, 2, 2), goal(4, 1, 1, asRevert)
	s := serving(t, goal(2, 2, 1), 1)
	marks := func() [2]uint64 { return [2]uint64{s.saved.Since.Sequence, s.saved.Unfinished.Sequence} }
	s.expect(offer(adopter), "adopt")
	s.expect(offer(revert), "activate 1")
	s.expect(appstate.Switched{Running: adopter, Problem: errExited, Interrupted: true}, "activate 1")
	same(t, "before the clients have left", marks(), [2]uint64{2, 0})
	s.expect(appstate.Switched{Running: revert, Problem: errExited, Interrupted: true}, "activate 1")
	same(t, "after they have left", marks(), [2]uint64{0, 4})
	s.expect(appstate.Switched{Running: revert}, "")
	same(t, "after the activation", marks(), [2]uint64{})

	s.expect(appstate.Standing{Drained: true}, "stop")
	s.expect(appstate.Switched{Running: revert, Problem: errExited, Interrupted: true}, "stop")
	same(t, "after an interrupted stop", marks(), [2]uint64{})
}

func TestOnlyAFinishedReleaseIsAdoptable(t *testing.T) {
	running, next := goal(2, 1, 1), goal(3, 1, 1)
	for name, c := range map[string]struct {
		rec  appstate.Record
		goal *starling.Goal
		want bool
	}{
		"finished":                   {appstate.Record{Running: running}, next, true},
		"unfinished":                 {appstate.Record{Running: running, Unfinished: running.Generation}, next, false},
		"another one was unfinished": {appstate.Record{Running: next, Unfinished: running.Generation}, next, true},
		"without a generation":       {appstate.Record{Running: &starling.Goal{Artifact: next.Artifact, Deploy: next.Deploy}}, next, true},
		"an upgrade":                 {appstate.Record{Running: running}, goal(3, 1, 1, func(g *starling.Goal) { g.Deploy.Upgrade = true }), false},
	} {
		same(t, name, c.rec.Adoptable(c.goal), c.want)
	}
}

func TestStopSaysWhatAsksForIt(t *testing.T) {
	first, stop := goal(1, 1, 0), goal(2, 1, 1, asStop)
	s := serving(t, first)
	s.send(offer(stop))
	same(t, "a goal", emitted[appstate.Stop](s), appstate.Stop{Goal: stop})

	s = serving(t, first)
	s.send(appstate.Standing{Drained: true})
	same(t, "a drain", emitted[appstate.Stop](s), appstate.Stop{Temporary: true})

	s = serving(t, first)
	s.send(offer(goal(2, 1, 1, asStop, beforeWave)), appstate.Standing{Drained: true})
	same(t, "a drain before a stop", emitted[appstate.Stop](s), appstate.Stop{})
}

func TestWhatStartsWhenADrainEndsBeforeTheWave(t *testing.T) {
	waiting := goal(5, 5, 2, beforeWave)
	following := func(baseline *starling.Goal) *starling.Goal { return goal(5, 5, 2, beforeWave, withBaseline(baseline)) }
	for name, c := range map[string]struct {
		goals []*starling.Goal // during the drain
		want  string
	}{
		"the release that ran":            {[]*starling.Goal{waiting}, "restore 2"},
		"it is the baseline":              {[]*starling.Goal{following(goal(4, 2, 2, asRevert))}, "restore 2, adopt"},
		"the baseline has other settings": {[]*starling.Goal{following(goal(4, 2, 2, asRevert, withEnv))}, "activate 2"},
		"the baseline is a stop":          {[]*starling.Goal{following(goal(4, 2, 2, asRevert, asStop))}, ""},
		"it was rolled back":              {[]*starling.Goal{goal(3, 1, 2, asRollback, selectingTargets), waiting}, ""},
		"the rollback was not due":        {[]*starling.Goal{goal(3, 1, 2, asRollback, beforeWave), waiting}, "restore 2"},
		"a revert went back to it":        {[]*starling.Goal{goal(3, 2, 2, asRevert), waiting}, "restore 2"},
		"a deployment was due":            {[]*starling.Goal{goal(3, 1, 2), waiting}, "restore 2"},
	} {
		s := serving(t, goal(2, 2, 1), 1, 5)
		drained := appstate.Standing{Drained: true}
		s.send(drained, appstate.Switched{})
		for _, g := range c.goals {
			s.send(appstate.Offered{Goal: g, Standing: drained})
		}
		same(t, name, s.send(appstate.Standing{}), c.want)
	}
}
