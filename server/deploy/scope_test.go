package deploy_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/placement"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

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
				w := servertest.NewFarWorld(t)
				w.Isolated.Store("ap")
				w.Apply(c.targets, starling.Strategy{Gate: c.gate, Bake: starling.Duration(time.Minute), Regions: [][]string{{"ap"}}})
				begun, home := time.Now(), w.Server("us")
				p, err := home.Deploy.Plan(w.Ctx, starling.PlanRequest{App: "web"})
				if err != nil {
					t.Fatal(err)
				}
				d := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
				servertest.WantScope(t, d, c.scope)
				if took := time.Since(begun); took >= deploy.ReadinessWithin || d.Machines.Healthy != len(d.Regions) || len(p.Regions) != len(d.Regions) {
					t.Errorf("took %s, %d healthy, planned %+v", took, d.Machines.Healthy, p.Regions)
				}
				w.Await(w.Deploy('2'), starling.PhaseSucceeded)
				back, _, err := home.Deploy.Rollback(w.Ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
				if err != nil {
					t.Fatal(err)
				}
				servertest.WantScope(t, w.Await(back.ID, starling.PhaseSucceeded), c.scope)
				w.Isolated.Store("")
				time.Sleep(10 * time.Second)
				if _, ok := w.Server("ap").Replica.View().Goal("web"); !ok || w.Wants("ap", d.Artifact) || !w.Wants("us", d.Artifact) {
					t.Error("ap must get the goal without the artifact, and the home must keep the artifact")
				}
			})
		})
	}
}

func TestTargetsChangeWhileARegionIsDown(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("region != eu", starling.Strategy{})
		first := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		w.Isolated.Store("ap")
		time.Sleep(11 * time.Second)
		w.Apply("region != ap", starling.Strategy{})
		d := w.Await(w.Deploy('2'), starling.PhaseSucceeded)
		servertest.WantScope(t, d, "[eu us] [ap] []")
		if d.Timings.TotalMS > 2000 || !w.Wants("eu", d.Artifact) || !w.Wants("eu", first.Artifact) {
			t.Errorf("took %d ms; eu must hold the release and the one to roll back to", d.Timings.TotalMS)
		}
		w.Isolated.Store("")
		time.Sleep(10 * time.Second)
		if g, _ := w.Server("ap").Replica.View().Goal("web"); g.Deployment != d.ID || g.Cutoff != starling.CutoffAll {
			t.Errorf("ap did not get the goal that stops the app: %+v", g)
		}
		if w.Wants("ap", d.Artifact) || w.Wants("ap", first.Artifact) {
			t.Error("ap still holds a release")
		}
	})
}

// The machines of a farWorld never report that they have stopped an app.
func TestLeavingRegionIsAwaitedWhileItAnswers(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("", starling.Strategy{})
		first := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		w.Apply("region == us", starling.Strategy{})
		id := w.Deploy('2')
		time.Sleep(15 * time.Second)
		d := w.Await(id, starling.PhaseRollingOut)
		if d.Machines.Leaving.Target != 2 || w.Wants("eu", d.Artifact) || !w.Wants("eu", first.Artifact) {
			t.Errorf("leaving %+v; eu must hold only the release that a revert needs", d.Machines.Leaving)
		}
		w.Isolated.Store("us")
		w.Await(id, starling.PhaseSucceeded)
	})
}

func TestStopWaitsForADistantRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("region == eu", starling.Strategy{})
		w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		w.Hold.Store(true)
		d, _, err := w.Server("us").Deploy.Order(w.Ctx, "ann", "web", starling.OrderStop, starling.OrderOptions{}, "", starling.Origin{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		d = w.Await(d.ID, starling.PhaseRollingOut)
		servertest.WantScope(t, d, "[eu us] [] [ap]")
		if d.Machines.Leaving.Target != 1 || w.Wants("ap", d.Artifact) {
			t.Errorf("leaving %+v; ap must not fetch", d.Machines.Leaving)
		}
	})
}

func TestOnlyTargetedRegionIsAwaitedUnderEveryGate(t *testing.T) {
	testenv.Integration(t)
	for _, gate := range []starling.Gate{starling.GateAllRegions, starling.GateQuorum, starling.GateEach} {
		bubble.Test(t, func(t *testing.T) {
			w := servertest.NewFarWorld(t)
			w.Apply("region == eu", starling.Strategy{Gate: gate})
			w.Isolated.Store("eu")
			id := w.Deploy('1')
			time.Sleep(30 * time.Second)
			w.Await(id, starling.PhaseReplicating)
			w.Isolated.Store("")
			w.Await(id, starling.PhaseSucceeded)
		})
	}
}

func TestRegionsAreChosenAgainWhenADeploymentStarts(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	submit := func(id, targets string, priority int) *starling.Deployment {
		b.App("web", func(a *starling.App) {
			a.Deploy.Targets, a.Deploy.Strategy.AutoRevert = targets, false
			a.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"true"}}
		})
		return b.Must(raftfsm.TypeSubmit, raftfsm.Submit{
			ID: id, App: "web", Artifact: b.Artifact(id), Priority: priority, Regions: []string{"ap", "eu"},
		}).Deployment
	}
	servertest.WantScope(t, submit("d1", "region == ap", 0), "[ap] [] [eu us]")
	submit("d2", "region == eu", 1)
	b.Must(raftfsm.TypeStart, raftfsm.Start{ID: "d2"})
	b.Must(raftfsm.TypePlaced, raftfsm.Placed{ID: "d2", Placing: starling.Placing{Name: "eu", Placed: true}})
	b.Must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d2", From: starling.PhaseReplicating, To: starling.PhaseStaging})
	d := b.Must(raftfsm.TypeAdvance, raftfsm.Advance{ID: "d2", From: starling.PhaseStaging, To: starling.PhaseRollingOut}).Deployment
	if len(d.Hooks) != 1 || d.Hooks[0].Region != "eu" {
		t.Errorf("hooks %+v, want only that of eu", d.Hooks)
	}
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d2", Phase: starling.PhaseFailed, Reason: "test"})
	servertest.WantScope(t, b.Must(raftfsm.TypeStart, raftfsm.Start{ID: "d1"}).Deployment, "[ap] [eu] [us]")
	servertest.WantScope(t, submit("d3", "region == misspelt", 0), "[us] [ap] [eu]")
}

func TestExcludedRegionServesFilesFromTheHome(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("region == us", starling.Strategy{})
		d := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		time.Sleep(time.Second)
		ap := w.Server("ap")
		if b, err := ap.Artifacts.Manifest(w.Ctx, d.Artifact); err != nil || starling.DigestOf(b) != d.Artifact {
			t.Errorf("manifest %q: %v", b, err)
		}
		if b, err := ap.Artifacts.Chunk(w.Ctx, d.BuildLog); err != nil || starling.DigestOf(b) != d.BuildLog {
			t.Errorf("chunk %q: %v", b, err)
		}
		if _, err := ap.Artifacts.Chunk(w.Ctx, starling.Digest{1}); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("unknown chunk: %v", err)
		}
	})
}

func TestTakeoverByAnExcludedRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("region != ap", starling.Strategy{})
		w.Hold.Store(true)
		id := w.Deploy('1')
		time.Sleep(2 * time.Second)
		w.Isolated.Store("us")
		time.Sleep(15 * time.Second)
		if _, err := w.Server("ap").Regions.TakeOver(w.Ctx, "ann", "us", true); err != nil {
			t.Fatal(err)
		}
		w.Hold.Store(false)
		time.Sleep(5 * time.Second)
		d, _ := w.Server("ap").Replica.Deployment(id)
		servertest.WantPhase(t, d, starling.PhaseSucceeded)
		servertest.WantScope(t, d, "[eu] [] [ap]")
		if !w.Wants("ap", d.Artifact) {
			t.Error("the new home does not hold the artifact")
		}
	})
}

func TestCommitIsRebuiltWhenItsOnlyRegionIsLost(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("region == us", starling.Strategy{})
		first := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		time.Sleep(time.Second)
		w.Isolated.Store("us")
		w.Regions["ap"].Members.Alive("c1", false) // the test's cache would claim to hold anything
		time.Sleep(15 * time.Second)
		if _, err := w.Server("ap").Regions.TakeOver(w.Ctx, "ann", "us", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		d, _, err := w.Server("ap").Deploy.Submit(w.Ctx, "ann", starling.Submission{App: "web", SHA: first.SHA})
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
	draft := rpc.BuildDraft{Deployment: "d1", Lease: 7, Head: starling.Digest{1}, Pages: 1}
	for self, want := range map[string]string{"eu": "[us sa]", "ap": "[]"} {
		b, dirs := servertest.NewBench(t, self, nil), neighbours.NewDirectories()
		b.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: starling.Mirror{Home: "us", Index: 1, Deployments: []*starling.Deployment{d}}})
		for region, drafts := range map[string][]rpc.BuildDraft{"ap": nil, "eu": nil, "sa": nil, "us": {draft}} {
			caches := []starling.Node{servertest.Node(region, "c1", starling.RoleCache)}
			dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Caches: caches}, Drafts: drafts}, b.Clock.Now())
		}
		var got []string
		for _, w := range placement.WantedDrafts(b.FSM.View(), dirs) {
			for _, s := range w.Sources {
				got = append(got, s.Region)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s fetches the draft from %v, want %s", self, got, want)
		}
	}
}
