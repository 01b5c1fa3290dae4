package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// regionAnswers asks every region for its counts. One that is cut off is silent, but its counts are known.
func (w *world) regionAnswers() (answers []RegionAnswer) {
	w.t.Helper()
	for _, r := range w.regions {
		apps, err := r.leader.AppCounts(r.view(), w.Now)
		w.check(err)
		answers = append(answers, RegionAnswer{Region: r.name, Apps: apps, At: w.Now, Silent: r.cutOff})
	}
	return answers
}

func (w *world) webStatus() starling.AppStatus {
	w.t.Helper()
	return MergeStatus(w.view(), "web", w.regionAnswers(), w.Now).Apps[0]
}

// wantCensus checks an app's condition, and that each of its problems contains the corresponding text.
func wantCensus(t *testing.T, st starling.AppStatus, condition starling.Condition, problems ...string) {
	t.Helper()
	if st.Condition != condition || !slices.EqualFunc(st.Census.Problems, problems, strings.Contains) || st.Census.Converged != (len(problems) == 0) {
		t.Errorf("it is %s with %q, want %s with %q", st.Condition, st.Census.Problems, condition, problems)
	}
}

func TestCensusFollowsAnAppsLife(t *testing.T) {
	w := newWorld(t, 2)
	step := func(name string, condition starling.Condition, problems ...string) {
		w.settle()
		t.Run(name, func(t *testing.T) { wantCensus(t, w.webStatus(), condition, problems...) })
	}
	approve := func(id string) { w.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: id}) }
	w.app("web", withStrategy(starling.Strategy{Approval: true}), withRegionHooks(&starling.OnceHooks{Post: []string{"warm"}}))
	step("never deployed", starling.ConditionUndeployed)

	id := w.deploy("web")
	step("the first deployment awaits approval", starling.ConditionUndeployed)
	w.allMachines(keepsActivating)
	approve(id)
	step("it rolls out", starling.ConditionUpdating, "east: 2 machines (such as east-1) on no release: switching")
	w.allMachines(nil)
	step("only its post hook remains", starling.ConditionUpdating, "a rollout has not finished")
	w.runHooksToTheEnd(id)
	step("it has succeeded", starling.ConditionHealthy)

	w.machines[1].onReport = keepsActivating
	step("a machine starts the release again", starling.ConditionUpdating, "a rollout has not finished")
	w.allMachines(nil)

	id = w.deploy("web")
	step("the next one awaits approval", starling.ConditionHealthy)
	w.addMachine(teststate.Node("east", "east-3", starling.RoleMachine))
	step("a new machine lacks the release", starling.ConditionUpdating, "east: 1 machine (east-3) on no release: not caught up yet")
	w.machines[1].onReport = keepsActivating
	approve(id)
	step("a machine is on the old release", starling.ConditionUpdating, "east: 1 machine (east-2) on d1 (artifact "+testArtifact("d1").Digest.Short()+"): switching")
	w.allMachines(nil)
	w.runHooksToTheEnd(id)

	w.machines[2].Alive = false
	w.app("web", withStrategy(starling.Strategy{Approval: true}))
	w.allMachines(keepsActivating)
	w.orderWeb(starling.OrderStop)
	step("it stops", starling.ConditionUpdating, "2 machines (such as east-1) on d2", "1 machine (east-3) unknown")
	w.machines[0].onReport, w.machines[1].onReport = nil, nil
	step("it has stopped where machines are alive", starling.ConditionStopped, "1 machine (east-3) unknown")
	w.machines[2].Alive = true
	step("a machine that missed the stop returns", starling.ConditionUpdating, "the app should not run")
	w.allMachines(nil)
	step("it has stopped everywhere", starling.ConditionStopped)

	id = w.deploy("web")
	step("a deployment of the stopped app awaits approval", starling.ConditionStopped)
	w.allMachines(keepsActivating)
	approve(id)
	step("it starts the app", starling.ConditionUpdating, "3 machines")
	w.advance(30 * time.Minute)
	step("it misses its deadline", starling.ConditionMixed, "3 machines", "a rollout failed and was not reverted")
}

func TestConditionOfAnAppWithoutARelease(t *testing.T) {
	for name, c := range map[string]struct {
		revert    bool
		condition starling.Condition
		problems  []string
	}{
		"its failed deployment is left as it is": {false, starling.ConditionMixed, []string{"on no release", "was not reverted"}},
		"its failed deployment is reverted":      {true, starling.ConditionUndeployed, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.app("web", withStrategy(starling.Strategy{AutoRevert: c.revert}))
			w.allMachines(keepsActivating)
			w.deploy("web")
			w.advance(30 * time.Minute)
			wantCensus(t, w.webStatus(), c.condition, c.problems...)
		})
	}
}

func TestAStopIsAnUpdateUntilItHasEnded(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	w.release("web")
	west.cutOff = true
	w.orderWeb(starling.OrderStop)
	w.settle()
	wantCensus(t, w.webStatus(), starling.ConditionUpdating, "west: 1 machine unknown")
}

func TestCensusOfAReleasedApp(t *testing.T) {
	absent := func(machines int, d time.Duration) func(*world) {
		return func(w *world) {
			for _, m := range w.machines[:machines] {
				m.Alive = false
			}
			w.advance(d)
		}
	}
	for name, c := range map[string]struct {
		change    func(*world)
		condition starling.Condition
		problems  []string
	}{
		"a machine is absent":             {absent(1, 90500*time.Millisecond), starling.ConditionHealthy, []string{"east: 1 machine (east-1) unknown for 1m30s: absent"}},
		"the cell has just fallen silent": {absent(2, 11*time.Second), starling.ConditionUnknown, []string{"2 machines (such as east-1) unknown"}},
		"all machines are gone":           {absent(2, time.Hour), starling.ConditionDown, []string{"2 machines (such as east-1) unknown"}},
		"all machines are cordoned": {func(w *world) {
			for _, m := range w.machines {
				w.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: m.Name, Standing: starling.StandingDraining, Cordon: true})
			}
		}, starling.ConditionHealthy, nil},
		"a machine runs an artifact of no known deployment": {func(w *world) {
			w.machines[0].onReport = func(_ *starling.Goal, r *starling.MachineReport) {
				r.State, r.Running, r.RunningDeployment = starling.MachineFetching, testArtifact("other").Digest, ""
			}
		}, starling.ConditionUpdating, []string{"(east-1) on artifact " + testArtifact("other").Digest.Short() + ": "}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.release("web")
			c.change(w)
			w.settle()
			wantCensus(t, w.webStatus(), c.condition, c.problems...)
		})
	}
}

func TestAnAppIsAilingSinceTheFirstRegionSawIt(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	w.release("web")
	w.allMachines(func(_ *starling.Goal, r *starling.MachineReport) { r.Ailing = true })
	w.settle()
	since := w.Now
	wantCensus(t, w.webStatus(), starling.ConditionAiling, "east: 1 machine unhealthy")
	west.allMachines(w.machines[0].onReport)
	w.skip(time.Minute)
	w.settle()
	if got := w.webStatus().AilingSince; !got.Equal(since) {
		t.Errorf("it is ailing since %v, want %v", got, since)
	}
}

func TestCensusOfARegionWithoutPresentCounts(t *testing.T) {
	w, _ := eastAndWest(t, 0, 2)
	w.release("web")
	w.settle()
	east, known := w.regionAnswers()[0], w.regionAnswers()[1].Apps
	before := w.view()
	w.takeOverRegion("west")
	for name, c := range map[string]struct {
		view      raftfsm.View
		west      RegionAnswer
		condition starling.Condition
		problem   string
	}{
		"it is silent": {
			before, RegionAnswer{Silent: true, Apps: known, At: w.Now.Add(-time.Minute)},
			starling.ConditionUnknown, "west: 2 machines unknown for 1m: the region does not answer",
		},
		"the clock has gone back": {
			before, RegionAnswer{Silent: true, Apps: known, At: w.Now.Add(time.Minute)}, starling.ConditionUnknown, "unknown for 0s",
		},
		"it has never answered": {
			before, RegionAnswer{Silent: true}, starling.ConditionUnknown, "west: number of machines unknown: the region does not answer",
		},
		"it was taken over": {
			w.view(), RegionAnswer{Silent: true}, starling.ConditionUnknown, "west: number of machines unknown: the region was taken over",
		},
		"it lacks the app": {
			before, RegionAnswer{}, starling.ConditionDown, "west: number of machines unknown: the region and this server have different goals",
		},
		"it has no inventory": {
			before, RegionAnswer{Apps: map[string]rpc.AppCount{"web": {Machines: 1, Healthy: 1}}}, starling.ConditionHealthy, "west: 1 machine unknown: no report yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.west.Region = "west"
			st := MergeStatus(c.view, "web", []RegionAnswer{east, c.west}, w.Now).Apps[0]
			wantCensus(t, st, c.condition, c.problem)
			for _, r := range st.Census.Regions {
				if r.Silent != c.west.Silent {
					t.Errorf("silent: %v", r.Silent)
				}
			}
		})
	}
}

func TestConditionNeedsNoRecordOfTheDeployment(t *testing.T) {
	w := newWorld(t, 1)
	w.release("web")
	batch := w.leader.Batch(w.view(), 0).Mirror
	batch.Deployments = nil
	west := teststate.Named(t, "west")
	west.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch})
	st := &starling.AppStatus{Name: "web", Regions: []starling.AppRegion{{Machines: 1, Healthy: 1}}}
	if got := ConditionOf(west.FSM.View(), st, true); got != starling.ConditionHealthy {
		t.Errorf("it is %s", got)
	}
}
