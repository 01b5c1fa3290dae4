package deploy_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// In this world nothing happens by itself: workers, caches, machines, people and the clock act only on a wait that the
// leader has stated. So a deployment succeeds only if every wait was stated, and it must stand still while any is left.
func TestTheStatedWaitIsTheTrueOne(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(55) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWaitWorld(t, seed)
			for turn := 0; w.Deployment("d").Phase != starling.PhaseSucceeded; turn++ {
				w.interfere()
				before, waits := w.position(), w.statedWaits()
				if len(waits) == 0 || turn > 150 {
					t.Fatalf("turn %d, at %s %s: it waits for %v", turn, before, w.Deployment("d").Reason, waits)
				}
				i := w.rng.IntN(len(waits))
				for !liftable(waits[i], waits) {
					i = w.rng.IntN(len(waits))
				}
				lifted, others := waits[i], slices.Delete(slices.Clone(waits), i, i+1)
				t.Logf("at %s, of %v: lift %s", before, waits, lifted.Kind)
				seen[lifted.Kind] = true
				wave := w.Deployment("d").WaveAt
				w.Clock.Advance(time.Millisecond)
				w.lift(lifted)
				w.settle()
				if d := w.Deployment("d"); !d.WaveAt.Equal(wave) && w.Clock.Now().Before(w.frozenUntil) && d.IgnoreFreeze == nil {
					t.Fatalf("it began %s during a freeze", w.position())
				}
				switch moved := w.position() != before; {
				case moved && slices.ContainsFunc(others, func(o starling.Wait) bool { return w.holdsDespite(o, lifted) }):
					t.Fatalf("it went on to %s, although it waits for %v", w.position(), others)
				case !moved && slices.Contains(w.statedWaits(), lifted):
					t.Fatalf("it still waits for %+v", lifted)
				}
			}
		})
	}
	for kind := range strings.FieldsSeq("paused deployment worker queue build region gate machines approval hook bake metric freeze") {
		if !seen[kind] {
			t.Errorf("no seed has waited for %s", kind)
		}
	}
}

type waitWorld struct {
	*servertest.Bench
	t        *testing.T
	term     *replica.Term
	rng      *rand.Rand
	artifact starling.Digest
	abroad   *starling.RegionReport // the last report of region eu

	frozenUntil time.Time
}

func newWaitWorld(t *testing.T, seed uint64) *waitWorld {
	w := &waitWorld{Bench: servertest.OneRegion(t, 4), t: t, rng: rand.New(rand.NewPCG(seed, 107))}
	w.App("web", func(a *starling.App) {
		s := &a.Deploy.Strategy
		a.Deploy.Deadline, a.Deploy.Run = starling.Duration(12*time.Hour), []string{"./web"}
		s.Waves, s.Approval = [][]string{{"100%"}, {"50%", "100%"}, {"25%", "60%", "100%"}}[w.rng.IntN(3)], w.sometimes()
		if w.sometimes() {
			s.Bake = starling.Duration(time.Minute)
		}
		if w.sometimes() {
			a.Deploy.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"./migrate"}, Post: []string{"./announce"}}
		}
		if w.sometimes() {
			s.Metrics = map[string]starling.Metric{"errors": {Source: "main", Query: "max(errors{$machines})", Max: new(5.0)}}
		}
	})
	if w.sometimes() {
		w.Submit("ahead", "web", w.Artifact("earlier"))
	}
	w.artifact = starling.DigestOf([]byte("new"))
	if regions := [][]string{nil, {"eu"}}[w.rng.IntN(2)]; w.sometimes() {
		w.Submit("d", "web", starling.Digest{}, regions...)
	} else {
		w.Submit("d", "web", w.Artifact("new"), regions...)
	}
	w.Members.Alive("w1", w.sometimes())
	w.term = w.Elect()
	w.settle()
	return w
}

func (w *waitWorld) sometimes() bool { return w.rng.IntN(2) == 0 }

// settle lets the leader decide until it has nothing left to do. No time passes.
func (w *waitWorld) settle() {
	for range 6 {
		if w.abroad != nil {
			w.term.State.HomeReports.Record(*w.abroad, w.term.Now())
		}
		w.Look(w.term)
	}
}

func (w *waitWorld) position() string {
	d := w.Deployment("d")
	return fmt.Sprintf("%s, wave %d, %d hooks", d.Phase, d.Wave, len(d.Hooks))
}

// interfere pauses the deployment or freezes its app, now and then.
func (w *waitWorld) interfere() {
	switch w.rng.IntN(10) {
	case 0:
		w.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d", Paused: true})
	case 1:
		now := w.Clock.Now()
		w.setFreezes(starling.Freeze{Name: "incident", From: now.Add(-time.Hour).Format(time.RFC3339), Until: now.Add(10 * time.Minute).Format(time.RFC3339)})
	}
	w.settle()
}

func (w *waitWorld) setFreezes(all ...starling.Freeze) {
	app, _ := w.FSM.View().App("web")
	changed := *app
	changed.Deploy.Strategy.Freeze, w.frozenUntil = all, time.Time{}
	for _, f := range all {
		w.frozenUntil, _ = time.Parse(time.RFC3339, f.Until)
	}
	w.Must(raftfsm.TypeAppApply, raftfsm.AppApply{App: changed})
}

// statedWaits returns those of the present step, after checking that all interfaces agree on them.
func (w *waitWorld) statedWaits() []starling.Wait {
	w.t.Helper()
	d, _ := w.Server.Replica.Deployment("d")
	why, err := w.Server.Status.Why(w.t.Context(), "d", "", "")
	if err != nil {
		w.t.Fatal(err)
	}
	all := map[string][]starling.Wait{"why": why.Waits, "the list": w.Server.Replica.Deployments(starling.DeploymentFilter{Limit: 1})[0].Waits}
	w.term.State.ProgressSince(w.FSM.View(), 0, w.term.Now().Add(-time.Second)) // the next call then looks again
	progress, _ := w.term.State.ProgressSince(w.FSM.View(), 0, w.term.Now())
	for _, p := range progress {
		if p.Deployment == "d" {
			all["the progress"] = p.Waits
		}
	}
	for name, waits := range all {
		if !slices.Equal(waits, d.Waits) {
			w.t.Fatalf("%s has %v, and the deployment %v", name, waits, d.Waits)
		}
	}
	if len(d.Regions) == 1 { // a plan would wait for eu, which has no server here
		plan := w.PlanOf("d")
		for _, wait := range d.Waits {
			if !slices.Contains(plan.WaitsFor, starling.PlanWait{Kind: wait.Kind, Text: wait.Text}) {
				w.t.Fatalf("the plan has %v, but not %+v", plan.WaitsFor, wait)
			}
		}
	}
	present := slices.DeleteFunc(slices.Clone(d.Waits), func(o starling.Wait) bool { return o.Later })
	if len(why.WaitsFor) != len(present) || len(why.Answer) < len(present) {
		w.t.Fatalf("why words %v as %q and %q", present, why.WaitsFor, why.Answer)
	}
	return present
}

// holdsDespite reports whether the deployment must stand still for other, after lifted has ended.
func (w *waitWorld) holdsDespite(other, lifted starling.Wait) bool {
	if lifted.Kind == starling.WaitBuild { // a pause does not stop a build
		return false
	}
	if lifted.Kind == starling.WaitDeployment && other.Subject == lifted.Subject {
		return false
	}
	return other.Until.IsZero() || other.Until.After(w.Clock.Now()) // the same time has passed for both
}

func (w *waitWorld) lift(wait starling.Wait) {
	d := w.Deployment("d")
	switch wait.Kind {
	case starling.WaitPaused:
		w.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d"})
	case starling.WaitDeployment:
		w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: wait.Subject, Phase: starling.PhaseCancelled})
	case starling.WaitWorker:
		w.Members.Alive("w1", true)
	case starling.WaitQueue:
		w.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"})
	case starling.WaitBuild:
		w.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "d", Lease: d.Lease, Artifact: starling.Artifact{Digest: w.artifact, Bytes: 1000, Files: 1, Chunks: 10}})
	case starling.WaitApproval:
		w.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: "d"})
	case starling.WaitHook:
		w.runHook(wait.Subject)
	case starling.WaitMetric:
		v, _ := d.Verdict(wait.Subject)
		v.State, v.Looks = starling.VerdictPassed, v.Looks+1
		w.Must(raftfsm.TypeJudge, raftfsm.Judge{ID: "d", Verdict: v})
	case starling.WaitFreeze:
		w.thaw(wait)
	case starling.WaitBake:
		w.waitUntil(wait.Until)
	default:
		w.report(wait)
	}
}

// liftable reports whether the server accepts what would end a wait: a pause refuses hooks, verdicts and approvals, and a freeze approvals.
func liftable(wait starling.Wait, all []starling.Wait) bool {
	has := func(kind string) bool { return starling.FindWait(all, kind).Kind != "" }
	switch wait.Kind {
	case starling.WaitApproval:
		return !has(starling.WaitPaused) && !has(starling.WaitFreeze)
	case starling.WaitHook, starling.WaitMetric:
		return !has(starling.WaitPaused)
	}
	return true
}

func (w *waitWorld) runHook(name string) {
	d := w.Must(raftfsm.TypeHookLease, raftfsm.HookLease{ID: "d", Hook: name, Region: "us", Worker: "w1/0"}).Deployment
	run := d.Hooks[slices.IndexFunc(d.Hooks, func(h starling.HookRun) bool { return h.Name() == name })]
	w.Must(raftfsm.TypeHookEnd, raftfsm.HookEnd{ID: "d", Hook: name, Lease: run.Lease})
}

func (w *waitWorld) thaw(freeze starling.Wait) {
	switch w.rng.IntN(5) {
	case 0:
		w.Must(raftfsm.TypeIgnoreFreeze, raftfsm.IgnoreFreeze{ID: "d"})
	case 1, 2:
		w.setFreezes()
	default:
		w.waitUntil(freeze.Until)
	}
}

// waitUntil checks that the deployment does not go on before the stated time.
func (w *waitWorld) waitUntil(end time.Time) {
	before := w.position()
	for w.Clock.Now().Before(end.Add(-time.Second)) {
		w.Clock.Advance(min(bounds.RegionSeenWithin/2, end.Add(-time.Second).Sub(w.Clock.Now())))
		w.settle()
	}
	if w.position() != before {
		w.t.Fatalf("it went on to %s before %s", w.position(), end)
	}
	w.Clock.Advance(2 * time.Second)
}

// report lets the caches or the machines of the wait's region do what it says.
func (w *waitWorld) report(wait starling.Wait) {
	g, _ := w.FSM.View().Goal("web")
	switch {
	case !wait.Until.IsZero():
		w.waitUntil(wait.Until)
	case wait.Region == "eu" && wait.Kind == starling.WaitRegion && w.abroad == nil:
		w.abroad = new(servertest.Foreign(g, "eu", 0))
		w.abroad.Placing.Placed, w.abroad.Counts = false, starling.Counts{Target: 3}
	case wait.Region == "eu" && wait.Kind == starling.WaitRegion:
		w.abroad.Revision, w.abroad.Counts.Due = g.Revision, int(3*int64(g.In("eu").Cutoff)/int64(starling.CutoffAll))
	case wait.Region == "eu" && wait.Kind == starling.WaitGate:
		w.abroad.Placing.Placed = true
	case wait.Region == "eu":
		w.abroad.Counts.Staged, w.abroad.Counts.Healthy = 3, w.abroad.Counts.Due
	case wait.Region == "us" && wait.Kind == starling.WaitGate:
		w.Place(w.term, w.artifact)
	case wait.Region == "us" && wait.Kind == starling.WaitMachines:
		for _, m := range []string{"m0", "m1", "m2", "m3"} {
			if servertest.Due(g, "us", m) {
				w.Report(w.term, "web", starling.MachineHealthy, m)
			} else {
				w.Report(w.term, "web", starling.MachineStaged, m)
			}
		}
	default:
		w.t.Fatalf("nobody can act on %+v", wait)
	}
}
