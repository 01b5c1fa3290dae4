package server

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// wantScope compares a deployment's own, leaving and excluded regions.
func wantScope(t *testing.T, d *starling.Deployment, want string) {
	t.Helper()
	var own []string
	for _, p := range d.Regions {
		own = append(own, p.Name)
	}
	if got := fmt.Sprint(own, d.LeavingRegions, d.ExcludedRegions); got != want {
		t.Errorf("regions %s, want %s", got, want)
	}
}

func TestExcludedRegionThatIsDownDelaysNothing(t *testing.T) {
	testenv.Integration(t)
	for _, c := range []struct {
		targets, scope string
		gate           starling.Gate
	}{
		{"region == us", "[us] [] [ap eu]", starling.GateAllRegions},
		{"region != ap and rack != none", "[eu us] [] [ap]", starling.GateAllRegions},
		{"region not in (ap, us)", "[eu] [] [ap us]", starling.GateQuorum},
		{`region in (ap, eu) && region in ["eu", 'us']`, "[eu] [] [ap us]", starling.GateEach},
	} {
		t.Run(c.targets, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := newFarWorld(t)
				w.isolated.Store("ap")
				w.apply(c.targets, starling.Strategy{Gate: c.gate, Bake: starling.Duration(time.Minute), Regions: [][]string{{"ap"}}})
				begun, home := time.Now(), w.server("us")
				p, err := home.Plan(w.ctx, starling.PlanRequest{App: "web"})
				if err != nil {
					t.Fatal(err)
				}
				d := w.await(w.deploy('1'), starling.PhaseSucceeded)
				wantScope(t, d, c.scope)
				if took := time.Since(begun); took >= readinessWithin || d.Machines.Healthy != len(d.Regions) || len(p.Regions) != len(d.Regions) {
					t.Errorf("took %s, %d healthy, planned %+v", took, d.Machines.Healthy, p.Regions)
				}
				w.await(w.deploy('2'), starling.PhaseSucceeded)
				back, _, err := home.Rollback(w.ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
				if err != nil {
					t.Fatal(err)
				}
				wantScope(t, w.await(back.ID, starling.PhaseSucceeded), c.scope)
				w.isolated.Store("")
				time.Sleep(10 * time.Second)
				if _, ok := w.server("ap").cfg.FSM.View().Goal("web"); !ok || w.wants("ap", d.Artifact) || !w.wants("us", d.Artifact) {
					t.Error("ap must get the goal without the artifact, and the home must keep the artifact")
				}
			})
		})
	}
}

func TestTargetsChangeWhileARegionIsDown(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region != eu", starling.Strategy{})
		first := w.await(w.deploy('1'), starling.PhaseSucceeded)
		w.isolated.Store("ap")
		time.Sleep(11 * time.Second)
		w.apply("region != ap", starling.Strategy{})
		d := w.await(w.deploy('2'), starling.PhaseSucceeded)
		wantScope(t, d, "[eu us] [ap] []")
		if d.Timings.TotalMS > 2000 || !w.wants("eu", d.Artifact) || !w.wants("eu", first.Artifact) {
			t.Errorf("took %d ms; eu must hold the release and the one to roll back to", d.Timings.TotalMS)
		}
		w.isolated.Store("")
		time.Sleep(10 * time.Second)
		if g, _ := w.server("ap").cfg.FSM.View().Goal("web"); g.Deployment != d.ID || g.Cutoff != starling.CutoffAll {
			t.Errorf("ap did not get the goal that stops the app: %+v", g)
		}
		if w.wants("ap", d.Artifact) || w.wants("ap", first.Artifact) {
			t.Error("ap still holds a release")
		}
	})
}

// The machines of a farWorld never report that they have stopped an app.
func TestLeavingRegionIsAwaitedWhileItAnswers(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("", starling.Strategy{})
		first := w.await(w.deploy('1'), starling.PhaseSucceeded)
		w.apply("region == us", starling.Strategy{})
		id := w.deploy('2')
		time.Sleep(15 * time.Second)
		d := w.await(id, starling.PhaseRollingOut)
		if d.Machines.Leaving.Target != 2 || w.wants("eu", d.Artifact) || !w.wants("eu", first.Artifact) {
			t.Errorf("leaving %+v; eu must hold only the release that a revert needs", d.Machines.Leaving)
		}
		w.isolated.Store("us")
		w.await(id, starling.PhaseSucceeded)
	})
}

func TestStopWaitsForADistantRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region == eu", starling.Strategy{})
		w.await(w.deploy('1'), starling.PhaseSucceeded)
		d, _, err := w.server("us").Order(w.ctx, "ann", "web", starling.OrderStop, starling.OrderOptions{}, "", starling.Origin{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		d = w.await(d.ID, starling.PhaseRollingOut)
		wantScope(t, d, "[eu us] [] [ap]")
		if d.Machines.Leaving.Target != 1 || w.wants("ap", d.Artifact) {
			t.Errorf("leaving %+v; ap must not fetch", d.Machines.Leaving)
		}
	})
}

func TestOnlyTargetedRegionIsAwaitedUnderEveryGate(t *testing.T) {
	testenv.Integration(t)
	for _, gate := range []starling.Gate{starling.GateAllRegions, starling.GateQuorum, starling.GateEach} {
		bubble.Test(t, func(t *testing.T) {
			w := newFarWorld(t)
			w.apply("region == eu", starling.Strategy{Gate: gate})
			w.isolated.Store("eu")
			id := w.deploy('1')
			time.Sleep(30 * time.Second)
			w.await(id, starling.PhaseReplicating)
			w.isolated.Store("")
			w.await(id, starling.PhaseSucceeded)
		})
	}
}

func TestScopeWithOlderServers(t *testing.T) {
	testenv.Integration(t)
	for old, scope := range map[string]string{"us": "[ap eu us] [] []", "eu": "[eu] [] [ap us]"} {
		bubble.Test(t, func(t *testing.T) {
			w := newFarWorld(t)
			r := w.rafts[old]
			r.mu.Lock()
			r.speaks = raftfsm.LevelScope - 1
			r.mu.Unlock()
			w.apply("region == eu", starling.Strategy{})
			wantScope(t, w.await(w.deploy('1'), starling.PhaseSucceeded), scope)
		})
	}
}

func TestRegionsAreChosenAgainWhenADeploymentStarts(t *testing.T) {
	b := oneRegion(t, 1)
	submit := func(id, targets string, priority int) *starling.Deployment {
		b.app("web", func(a *starling.App) {
			a.Deploy.Targets, a.Deploy.Strategy.AutoRevert = targets, false
			a.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"true"}}
		})
		return b.must(raftfsm.TypeSubmit, raftfsm.Submit{
			ID: id, App: "web", Artifact: b.artifact(id), Priority: priority, Regions: []string{"ap", "eu"}, Scoped: true,
		}).Deployment
	}
	wantScope(t, submit("d1", "region == ap", 0), "[ap] [] [eu us]")
	submit("d2", "region == eu", 1)
	b.must(raftfsm.TypeStart, raftfsm.Start{ID: "d2"})
	b.must(raftfsm.TypePlaced, raftfsm.Placed{ID: "d2", Placing: starling.Placing{Name: "eu", Placed: true}})
	b.must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d2", From: starling.PhaseReplicating, To: starling.PhaseStaging})
	d := b.must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d2", From: starling.PhaseStaging, To: starling.PhaseRollingOut}).Deployment
	if len(d.Hooks) != 1 || d.Hooks[0].Region != "eu" {
		t.Errorf("hooks %+v, want only that of eu", d.Hooks)
	}
	b.must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d2", Phase: starling.PhaseFailed, Reason: "test"})
	wantScope(t, b.must(raftfsm.TypeStart, raftfsm.Start{ID: "d1"}).Deployment, "[ap] [eu] [us]")
	wantScope(t, submit("d3", "region == misspelt", 0), "[us] [ap] [eu]")
}

func TestExcludedRegionServesFilesFromTheHome(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region == us", starling.Strategy{})
		d := w.await(w.deploy('1'), starling.PhaseSucceeded)
		time.Sleep(time.Second)
		ap := w.server("ap")
		if b, err := ap.Artifacts.Manifest(w.ctx, d.Artifact); err != nil || starling.DigestOf(b) != d.Artifact {
			t.Errorf("manifest %q: %v", b, err)
		}
		if b, err := ap.Artifacts.Chunk(w.ctx, d.BuildLog); err != nil || starling.DigestOf(b) != d.BuildLog {
			t.Errorf("chunk %q: %v", b, err)
		}
		if _, err := ap.Artifacts.Chunk(w.ctx, starling.Digest{1}); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("unknown chunk: %v", err)
		}
	})
}

func TestTakeoverByAnExcludedRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region != ap", starling.Strategy{})
		w.hold.Store(true)
		id := w.deploy('1')
		time.Sleep(2 * time.Second)
		w.isolated.Store("us")
		time.Sleep(15 * time.Second)
		if _, err := w.server("ap").TakeOver(w.ctx, "ann", "us", true); err != nil {
			t.Fatal(err)
		}
		w.hold.Store(false)
		time.Sleep(5 * time.Second)
		d, _ := w.server("ap").Deployment(id)
		wantPhase(t, d, starling.PhaseSucceeded)
		wantScope(t, d, "[eu] [] [ap]")
		if !w.wants("ap", d.Artifact) {
			t.Error("the new home does not hold the artifact")
		}
	})
}

func TestCommitIsRebuiltWhenItsOnlyRegionIsLost(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newFarWorld(t)
		w.apply("region == us", starling.Strategy{})
		first := w.await(w.deploy('1'), starling.PhaseSucceeded)
		time.Sleep(time.Second)
		w.isolated.Store("us")
		w.regions["ap"].members.alive("c1", false) // the test's cache would claim to hold anything
		time.Sleep(15 * time.Second)
		if _, err := w.server("ap").TakeOver(w.ctx, "ann", "us", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		d, _, err := w.server("ap").Submit(w.ctx, "ann", starling.Submission{App: "web", SHA: first.SHA})
		if err != nil || d.CacheHit {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestDraftsGoOnlyToTargetedRegions(t *testing.T) {
	d := &starling.Deployment{
		ID: "d1", App: "web", Home: "us", Phase: starling.PhaseBuilding, Lease: 7,
		Regions: []starling.Placing{{Name: "eu"}, {Name: "sa"}}, ExcludedRegions: []string{"ap", "us"},
	}
	d.Spec.Deploy.Targets = "region in (eu, sa)"
	draft := rpc.BuildDraft{Deployment: "d1", Lease: 7, Draft: rpc.Draft{Head: starling.Digest{1}, Pages: 1}}
	for self, want := range map[string]string{"eu": "[us sa]", "ap": "[]"} {
		b, dirs := newBench(t, self, nil), control.NewDirectories()
		b.must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: starling.Mirror{Home: "us", Index: 1, Deployments: []*starling.Deployment{d}}})
		for region, drafts := range map[string][]rpc.BuildDraft{"ap": nil, "eu": nil, "sa": nil, "us": {draft}} {
			caches := []starling.Node{node(region, "c1", starling.RoleCache)}
			dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Caches: caches}, Drafts: drafts}, b.clock.Now())
		}
		var got []string
		for _, w := range dirs.DraftsOf(b.fsm.View()) {
			for _, s := range w.Sources {
				got = append(got, s.Region)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s fetches the draft from %v, want %s", self, got, want)
		}
	}
}
