package control

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// newHookWorld has a deployment in east and west that waits for its hooks, and a progress deadline that they must not trip.
func newHookWorld(t *testing.T, hooks starling.Hooks) (w *world, id string) {
	t.Helper()
	w = newWorld(t, 1)
	w.addRegion("west", 1)
	w.app("web", func(a *starling.App) {
		a.Deploy.Hooks, a.Deploy.Strategy.ProgressDeadline = hooks, starling.Duration(20*time.Second)
	})
	id = w.deploy("web")
	w.settle()
	return w, id
}

func (w *world) leaseHomeHook(id, hook string) uint64 {
	return w.Must(raftfsm.TypeHookLease, raftfsm.HookLease{ID: id, Hook: hook, Region: "east", Worker: "w1/hook"}).Deployment.Hook(hook).Lease
}

func TestHooksRunBeforeAndAfterTheMachines(t *testing.T) {
	w, id := newHookWorld(t, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}, Post: []string{"notify"}}})
	for _, hook := range []string{"pre.deployment", "post.deployment"} {
		wantText(t, w.wantWaits(id, starling.WaitHook)[0].Text, hook, "none has taken it")
		lease := w.leaseHomeHook(id, hook)
		w.advance(25 * time.Second)
		running := w.wantWaits(id, starling.WaitHook)[0]
		wantText(t, running.Text, hook+" runs on worker w1/hook of region east for 25s")
		if p := w.progressOfDeployment(id); running.Blocked || p.Obstacle != "" {
			t.Errorf("a running hook is an obstacle: %+v, %q", running, p.Obstacle)
		}
		w.Must(raftfsm.TypeHookEnd, raftfsm.HookEnd{ID: id, Hook: hook, Lease: lease})
		w.settle()
	}
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestAHookFailsIfItsWorkerIsSilentFor30Seconds(t *testing.T) {
	w, id := newHookWorld(t, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}}})
	w.advance(time.Minute)
	w.leaseHomeHook(id, "pre.deployment")
	w.advance(30 * time.Second)
	w.wantPhase(id, starling.PhaseRollingOut)
	w.advance(time.Second)
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "was silent for 31s")
}

func TestWhyAHookHasNoWorker(t *testing.T) {
	const free = "none has taken it"
	warn := func(region string, kind starling.WarningKind) func(*world) {
		return func(w *world) {
			w.leader.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Warnings: []starling.Warning{{Kind: kind, Text: "a disk is full"}}}}, 0, w.Now)
		}
	}
	for name, c := range map[string]struct {
		arrange    func(*world)
		east, west string
	}{
		"no worker at home": {func(w *world) { w.members[2].Alive = false; w.settle() }, "region east has none", free},
		"a drained one at home": {func(w *world) {
			w.Must(raftfsm.TypeWorkerStanding, raftfsm.WorkerStanding{Name: "w1", Standing: starling.StandingDraining})
		}, "cordoned or draining", free},
		"a broken one at home":         {func(w *world) { w.breakWorker(starling.FaultDiskFull) }, "w1 is too full", free},
		"a full one in the other":      {warn("west", starling.WarningWorkerFull), free, "a disk is full"},
		"another warning there":        {warn("west", "other"), free, free},
		"a full one in a third region": {warn("north", starling.WarningWorkerFull), free, free},
	} {
		t.Run(name, func(t *testing.T) {
			w, id := newHookWorld(t, starling.Hooks{Region: &starling.OnceHooks{Pre: []string{"migrate"}}})
			c.arrange(w)
			obstacle := w.progressOfDeployment(id).Obstacle
			for _, wait := range w.wantWaits(id, starling.WaitHook, starling.WaitHook) {
				want := map[string]string{"east": c.east, "west": c.west}[wait.Region]
				wantText(t, wait.Text, want)
				if blocked := want != free; wait.Blocked != blocked || strings.Contains(obstacle, wait.Text) != blocked {
					t.Errorf("the wait is %+v, and the obstacle %q", wait, obstacle)
				}
			}
		})
	}
}

func TestAPausedDeploymentNamesNoHookAsReady(t *testing.T) {
	w, id := newHookWorld(t, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}}})
	w.pauseDeployment(id)
	wantText(t, w.wantWaits(id, starling.WaitPaused, starling.WaitHook)[1].Text, "its hooks have not run yet")
}
