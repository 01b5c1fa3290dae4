package replica_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// rolling brings a deployment with a strategy to its roll-out, in us alone.
func rolling(t testing.TB, b *servertest.Bench, change func(*starling.Strategy)) *replica.Term {
	t.Helper()
	term := servertest.ToStaging(t, b, func(a *starling.App) { change(&a.Deploy.Strategy) })
	b.Report(term, "web", starling.MachineStaged, machines(b)...)
	b.Look(term)
	return term
}

func machines(b *servertest.Bench) []string {
	var out []string
	for _, n := range b.Members.Members() {
		if n.Has(starling.RoleMachine) {
			out = append(out, n.Name)
		}
	}
	slices.Sort(out)
	return out
}

// The first group's regions finish and bake before those of the next begin; a region that
// nobody named comes last. A silent region that is not due yet holds nobody up.
func TestRegionsRollOutInTheirOrder(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", func(a *starling.App) {
		s := &a.Deploy.Strategy
		s.Regions, s.Bake = [][]string{{"eu"}, {"us"}}, starling.Duration(30*time.Second)
	})
	art := b.Artifact("v1")
	b.Submit("d1", "web", art, "eu", "ap")
	term := b.Elect()
	goal := func() *starling.Goal { g, _ := b.FSM.View().Goal("web"); return g }
	say := func(region string, healthy bool) {
		r := servertest.Foreign(goal(), region, 3)
		if r.Counts.Due = 0; goal().In(region).Cutoff > 0 {
			r.Counts.Due = 3
		}
		if r.Counts.Healthy = 0; healthy {
			r.Counts.Healthy = r.Counts.Due
		}
		term.State.HomeReports.Record(r, term.Now())
	}
	cutoffs := func() [3]bool {
		return [3]bool{goal().In("eu").Cutoff > 0, goal().In("us").Cutoff > 0, goal().In("ap").Cutoff > 0}
	}
	want := func(when string, w [3]bool) {
		t.Helper()
		if got := cutoffs(); got != w {
			t.Fatalf("%s: begun in eu, us, ap: %v, want %v", when, got, w)
		}
	}
	b.Look(term)
	b.Place(term, art)
	b.Run(term, 5*time.Second, time.Second, func() bool {
		say("eu", false)
		say("ap", false)
		b.Report(term, "web", starling.MachineStaged, "m0", "m1")
		return b.Deployment("d1").Phase == starling.PhaseRollingOut
	})
	want("at first", [3]bool{true, false, false})
	b.Run(term, 60*time.Second, time.Second, func() bool { say("eu", false); return false })
	want("while eu is not healthy", [3]bool{true, false, false})
	b.Run(term, 29*time.Second, time.Second, func() bool { say("eu", true); return false })
	want("while eu bakes", [3]bool{true, false, false})
	b.Run(term, 3*time.Second, time.Second, func() bool { say("eu", true); return goal().In("us").Cutoff > 0 })
	want("after eu has baked", [3]bool{true, true, false})
	if text := b.Deployment("d1").StepText(); text != "wave 1 of 1 in us" {
		t.Errorf("the step: %q", text)
	}
	b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
	b.Run(term, 40*time.Second, time.Second, func() bool { say("eu", true); return goal().Cutoff > 0 })
	want("after us has baked", [3]bool{true, true, true})
	if g := goal(); g.Cutoff != starling.CutoffAll || len(g.Ahead) != 0 {
		t.Errorf("the last goal: %d %v", g.Cutoff, g.Ahead)
	}
	b.Run(term, 40*time.Second, time.Second, func() bool {
		say("eu", true)
		say("ap", true)
		return b.Deployment("d1").Phase.Terminal()
	})
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
}

// A freeze holds the first wave and those after it, visibly; who lets it pass is recorded.
func TestFreezeHoldsEveryStep(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	from := b.Clock.Now().Add(-time.Hour)
	term := rolling(t, b, func(s *starling.Strategy) {
		s.Waves = []string{"50%", "100%"}
		s.Freeze = []starling.Freeze{{Name: "release", From: from.Format(time.RFC3339), Until: from.Add(70 * time.Minute).Format(time.RFC3339)}}
	})
	b.Run(term, 5*time.Minute, 10*time.Second, func() bool { return false })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	d, _ := b.Server.Replica.Deployment("d1")
	if !slices.ContainsFunc(d.WaitsFor, func(s string) bool { return strings.HasPrefix(s, "frozen by release until ") }) {
		t.Errorf("it waits for %q", d.WaitsFor)
	}
	b.Run(term, 6*time.Minute, 10*time.Second, func() bool { return b.Deployment("d1").Phase == starling.PhaseRollingOut })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
}

func TestFreezeIsIgnoredByOrder(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	from := b.Clock.Now().Add(-time.Hour)
	term := servertest.ToStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.Waves, a.Deploy.Strategy.Approval = []string{"50%", "100%"}, true
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "year-end", From: from.Format(time.RFC3339), Until: from.Add(99 * time.Hour).Format(time.RFC3339)}}
	})
	b.Report(term, "web", starling.MachineStaged, machines(b)...)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseAwaitingApproval)
	act := func(a starling.Action, o starling.ActionOptions) error {
		_, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", a, o)
		return err
	}
	if err := act(starling.ActionApprove, starling.ActionOptions{}); !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "frozen by year-end until") {
		t.Fatalf("approved while frozen: %v", err)
	}
	if err := act(starling.ActionResume, starling.ActionOptions{IgnoreFreeze: true}); err != nil {
		t.Fatal(err)
	}
	if o := b.Deployment("d1").IgnoreFreeze; o == nil || o.By != "ann" || o.At.IsZero() {
		t.Errorf("who let it pass: %+v", o)
	}
	if err := act(starling.ActionApprove, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	b.Report(term, "web", starling.MachineHealthy, machines(b)...)
	b.Run(term, 10*time.Second, time.Second, func() bool { return b.Deployment("d1").Phase.Terminal() })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
}

// Machines that come no further end a deployment long before its deadline; numbers that
// only go down and up again are no progress, and what people hold up is not counted.
func TestProgressDeadline(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := rolling(t, b, func(s *starling.Strategy) { s.ProgressDeadline = starling.Duration(2 * time.Minute) })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	b.Run(term, 110*time.Second, 10*time.Second, func() bool { return false })
	b.Report(term, "web", starling.MachineHealthy, "m1") // in time
	b.Look(term)
	began := b.Clock.Now()
	flapping := false
	b.Run(term, 10*time.Minute, 10*time.Second, func() bool {
		flapping = !flapping
		b.Members.Alive("m1", !flapping)
		return b.Deployment("d1").Phase.Terminal()
	})
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseFailed)
	if took := b.Clock.Now().Sub(began); took < 2*time.Minute || took > 2*time.Minute+20*time.Second {
		t.Errorf("it failed after %s", took)
	}
	if !strings.HasPrefix(d.Reason, "no machine made progress for 2m (progress_deadline) in phase rolling_out: ") || d.Fence == nil {
		t.Errorf("reason %q, fence %+v", d.Reason, d.Fence)
	}
	if g, _ := b.FSM.View().Goal("web"); !g.Artifact.IsZero() {
		t.Errorf("not taken back: %+v", g)
	}
}

func TestProgressDeadlineStandsStillWhileHeld(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := rolling(t, b, func(s *starling.Strategy) {
		s.Waves, s.Bake = []string{"1%", "100%"}, starling.Duration(10*time.Minute)
		s.ProgressDeadline = starling.Duration(time.Minute)
	})
	b.Report(term, "web", starling.MachineHealthy, machines(b)...)
	if b.Run(term, 9*time.Minute, 10*time.Second, func() bool { return b.Deployment("d1").Phase.Terminal() }) {
		t.Fatalf("failed in its bake: %s", b.Deployment("d1").Reason)
	}
}

// A number of machines is judged at once; a share only when every region has spoken.
func TestMaxFailedAsANumber(t *testing.T) {
	for allowed, want := range map[string]starling.Phase{"1": starling.PhaseFailed, "2": starling.PhaseRollingOut, "50%": starling.PhaseRollingOut} {
		b := servertest.OneRegion(t, 4)
		term := rolling(t, b, func(s *starling.Strategy) { s.MaxFailed = allowed })
		b.Report(term, "web", starling.MachineFailed, "m0", "m1")
		b.Look(term)
		servertest.WantPhase(t, b.Deployment("d1"), want)
	}
}

// Once pause has returned, no machine more may activate, whatever a deposed leader, its
// successor or anybody who promotes still asks for, until it is resumed.
func TestPauseHoldsEverybody(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	deposed, _, late := servertest.Reached(b, starling.PhaseRollingOut)
	d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionPause, starling.ActionOptions{})
	if err != nil {
		t.Fatal(err)
	}
	before, _ := b.FSM.View().Goal("web")
	if h := d.Hold; h == nil || h.By != "ann" || h.Index == 0 || h.Generation != before.Generation || h.Revision != before.Revision || h.Cutoff != before.Cutoff {
		t.Fatalf("the proof %+v of goal %+v", d.Hold, before)
	}
	still := func(who string) {
		t.Helper()
		if now, _ := b.FSM.View().Goal("web"); now != before { // records are never changed in place
			t.Fatalf("after %s: %+v", who, now)
		}
	}
	if len(late) == 0 {
		t.Fatal("the leader had nothing to decide")
	}
	if err := deposed.ProposeAll(context.Background(), late); err != nil {
		t.Fatal(err)
	}
	still("the decisions of a deposed leader")
	for _, o := range []starling.ActionOptions{{}, {All: true}, {IgnoreFreeze: true}} {
		if _, err := b.Server.Deploy.Act(t.Context(), "bob", "d1", starling.ActionPromote, o); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("promoted while paused: %v", err)
		}
	}
	still("promotions")
	b.Depose()
	next := b.Elect()
	b.Report(next, "web", starling.MachineHealthy, "m0", "m1", "m2", "m3")
	servertest.Abroad(b, next, "eu", "ap")
	b.Run(next, 30*time.Second, time.Second, func() bool { return false })
	still("all that the successor hears")
	if d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionResume, starling.ActionOptions{}); err != nil || d.Hold != nil {
		t.Fatalf("resumed: %+v, %v", d, err)
	}
	b.Run(next, 30*time.Second, time.Second, func() bool { g, _ := b.FSM.View().Goal("web"); return g != before })
	if now, _ := b.FSM.View().Goal("web"); now.Cutoff <= before.Cutoff {
		t.Errorf("it does not go on: %+v", now)
	}
}

// A promotion begins the next step without its machines or its bake; one that names the
// step it ends is safe to repeat.
func TestPromote(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := rolling(t, b, func(s *starling.Strategy) {
		s.Waves, s.Bake = []string{"1%", "50%", "100%"}, starling.Duration(20*time.Minute)
	})
	wave := 0
	for range 2 { // the second is a retry
		d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionPromote, starling.ActionOptions{Wave: &wave})
		if err == nil && d.Wave != 1 || err != nil && !errors.Is(err, starling.ErrConflict) {
			t.Fatalf("%+v, %v", d, err)
		}
	}
	if w := b.Deployment("d1").Wave; w != 1 {
		t.Fatalf("wave %d", w)
	}
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionPromote, starling.ActionOptions{All: true}); err != nil {
		t.Fatal(err)
	}
	b.Report(term, "web", starling.MachineHealthy, machines(b)...)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
}

// Abort goes back, or stays, as the strategy says, and either way nothing more comes of it.
func TestAbortFencesEverybody(t *testing.T) {
	for name, revert := range map[string]bool{"back": true, "stay": false} {
		t.Run(name, func(t *testing.T) {
			b := servertest.OneRegion(t, 4)
			term := rolling(t, b, func(s *starling.Strategy) { s.Waves, s.AutoRevert = []string{"50%", "100%"}, revert })
			was, _ := b.FSM.View().Goal("web")
			d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionAbort, starling.ActionOptions{Reason: "looks bad"})
			if err != nil || d.Phase != starling.PhaseFailed || d.Reason != "aborted by ann: looks bad" || d.Fence == nil || d.Fence.Index == 0 {
				t.Fatalf("%+v, %v", d, err)
			}
			goal := func() string {
				g, _ := b.FSM.View().Goal("web")
				out, err := json.Marshal(g)
				if err != nil {
					t.Fatal(err)
				}
				return string(out)
			}
			before := goal()
			if g, _ := b.FSM.View().Goal("web"); (g.Generation != was.Generation) != revert || !revert && g.Cutoff != was.Cutoff {
				t.Errorf("the goal went from %+v to %+v", was, g)
			}
			servertest.EveryCommand(t, b, 0)
			b.Report(term, "web", starling.MachineHealthy, machines(b)...)
			b.Run(term, 10*time.Second, time.Second, func() bool { return false })
			if now := goal(); now != before {
				t.Errorf("after everything:\n%s\nbefore:\n%s", now, before)
			}
			if again, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionAbort, starling.ActionOptions{}); err != nil || *again.Fence != *d.Fence {
				t.Errorf("aborted again: %+v, %v", again, err)
			}
		})
	}
}

// A newer deployment takes the place of queued ones, where the app wants that, and says so.
func TestNewerSupersedesQueued(t *testing.T) {
	for queue, want := range map[starling.Queue]starling.Phase{starling.QueueLatest: starling.PhaseCancelled, "": starling.PhaseQueued, starling.QueueEvery: starling.PhaseQueued} {
		b := servertest.OneRegion(t, 1)
		b.App("web", func(a *starling.App) { a.Deploy.Strategy.Queue = queue })
		b.Elect()
		b.Submit("d0", "web", starling.Digest{})
		sub := starling.Submission{App: "web", SHA: strings.Repeat("a", 40)}
		newer, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub)
		if err != nil {
			t.Fatal(err)
		}
		d := b.Deployment("d0")
		servertest.WantPhase(t, d, want)
		if want == starling.PhaseCancelled && (d.SupersededBy != newer.ID || !strings.Contains(d.Reason, newer.ID)) {
			t.Errorf("superseded by %q: %s", d.SupersededBy, d.Reason)
		}
	}
}

// Machines whose present release is broken take the fix as all others do, and what they
// said of the release before does not count against it.
func TestBrokenReleaseNeverBlocksTheFix(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := rolling(t, b, func(s *starling.Strategy) { s.AutoRevert = false })
	b.Report(term, "web", starling.MachineFailed, machines(b)...) // the bad release stays, for there is no going back
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)

	fix := b.Artifact("fix")
	b.Submit("d2", "web", fix)
	b.Look(term)
	b.Place(term, fix)
	for _, m := range machines(b) { // late words on the bad release
		b.Say(term, starling.MachineReport{Node: m, App: "web", Generation: b.Deployment("d1").Generation, State: starling.MachineFailed, Reason: "crash loop"})
	}
	b.Run(term, 5*time.Second, time.Second, func() bool { return b.Deployment("d2").Phase == starling.PhaseStaging })
	b.Report(term, "web", starling.MachineStaged, machines(b)...)
	b.Look(term)
	b.Report(term, "web", starling.MachineHealthy, machines(b)...)
	b.Look(term)
	d := b.Deployment("d2")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Failed != 0 || len(d.Machines.Samples) != 0 {
		t.Errorf("the old failures count: %+v", d.Machines)
	}
}
