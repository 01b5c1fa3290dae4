package deploy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func order(w *servertest.FarWorld, o starling.Order) string {
	w.T.Helper()
	d, _, err := w.Server("us").Deploy.Order(w.Ctx, "ann", "web", o, starling.OrderOptions{}, "", starling.Origin{})
	if err != nil {
		w.T.Fatal(err)
	}
	return d.ID
}

func inFarWorld(t *testing.T, test func(t *testing.T, w *servertest.FarWorld)) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) { test(t, servertest.NewFarWorld(t)) })
}

func TestStartAfterAStopRunsOnlyAReleasedArtifact(t *testing.T) {
	t.Run("first deployment awaits approval", func(t *testing.T) {
		inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
			w.Apply("", starling.Strategy{Approval: true})
			first := w.Await(w.Deploy('1'), starling.PhaseAwaitingApproval)
			w.Await(order(w, starling.OrderStop), starling.PhaseSucceeded)
			w.Await(first.ID, starling.PhaseCancelled)
			_, _, err := w.Server("us").Deploy.Order(w.Ctx, "ann", "web", starling.OrderStart, starling.OrderOptions{}, "", starling.Origin{})
			testenv.WantError(t, err, starling.ErrConflict, "no release")
		})
	})
	t.Run("rollback is under way", func(t *testing.T) {
		inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
			w.Apply("", starling.Strategy{})
			good := twoReleases(w)
			rollback := rollBack(w)
			w.Await(order(w, starling.OrderStop), starling.PhaseSucceeded)
			w.Await(rollback.ID, starling.PhaseCancelled)
			if d := w.Await(order(w, starling.OrderStart), starling.PhaseSucceeded); d.Artifact != good {
				t.Error("the app has started with the bad release")
			}
		})
	})
}

func TestFailedCatchUpHoldsItsRegionAndIsRetriedByARestart(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Apply("", starling.Strategy{})
		addRegionHooks(w)
		twoReleases(w)
		w.Isolated.Store("ap")
		w.Await(rollBack(w).ID, starling.PhaseSucceeded)
		w.Isolated.Store("")
		home := w.Server("us")
		abortCatchUp := func() {
			var id string
			home.Replica.WaitView(w.Ctx, time.Minute, func(v raftfsm.View) bool {
				return slices.ContainsFunc(v.Active(), func(d *starling.Deployment) bool { id = d.ID; return d.Order == starling.OrderCatchUp })
			})
			if _, err := home.Deploy.Act(w.Ctx, "ann", id, starling.ActionAbort, starling.ActionOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		abortCatchUp()
		restart := order(w, starling.OrderRestart)
		abortCatchUp()
		if d := w.Await(restart, starling.PhaseSucceeded); !slices.Equal(d.HeldRegions, []string{"ap"}) || len(d.UnreachableRegions) > 0 {
			t.Errorf("held %v, unreachable %v", d.HeldRegions, d.UnreachableRegions)
		}
		time.Sleep(time.Minute)
		if g, _ := w.Server("ap").Replica.Goal("web"); !g.Holds("ap") {
			t.Error("ap may switch without its hook")
		}
		noMachines := control.MergeStatus(home.Replica.View(), "web", nil, time.Now()) // as when they are drained
		servertest.Contains(t, servertest.Text(t, noMachines), "ap: the missed hook pre.region.ap has failed")
		switchesWithin(w, time.Second, "ap", w.Await(order(w, starling.OrderRestart), starling.PhaseSucceeded).Artifact)
	})
}

func TestDeploymentContinuesWithoutARemovedRegion(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Apply("", starling.Strategy{})
		w.Isolated.Store("ap")
		id := w.Deploy('1')
		time.Sleep(15 * time.Second)
		if _, err := w.Server("us").Regions.RemoveRegion(w.Ctx, "ann", "ap"); err != nil {
			t.Fatal(err)
		}
		w.Await(id, starling.PhaseSucceeded)
	})
}

func TestRollbackWithUnreadableSecretsIsRefusedBeforeItsHooks(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Apply("", starling.Strategy{})
		addRegionHooks(w)
		home := w.Server("us")
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(home.Secrets.SetSecret(w.Ctx, "ann", "web", "PASSWORD", []byte("open-sesame")))
		stored, _ := home.Replica.App("web")
		app := *stored
		app.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"migrate"}}
		app.Deploy.Secrets = []string{"PASSWORD"}
		must(home.Deploy.ApplyApp(w.Ctx, "ann", app, nil))
		twoReleases(w)
		time.Sleep(time.Second)
		w.Isolated.Store("us")
		home = w.Server("eu")
		must(home.Regions.TakeOver(w.Ctx, "ann", "us", true))
		must(home.Secrets.SetSecret(w.Ctx, "ann", "web", "PASSWORD", []byte("open-sesame")))
		_, _, err := home.Deploy.Rollback(w.Ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
		testenv.WantError(t, err, starling.ErrConflict, "no hook has run")
		_, _, err = home.Deploy.Rollback(w.Ctx, "ann", "web", starling.RollbackOptions{SkipHooks: true}, "", starling.Origin{})
		must(nil, err)
	})
}

func TestRegionThatReturnsDuringARolloutTakesPartInIt(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Apply("", starling.Strategy{Waves: []string{"50%", "100%"}, Bake: starling.Duration(time.Minute)})
		addRegionHooks(w)
		w.Isolated.Store("ap")
		time.Sleep(15 * time.Second)
		if _, err := w.Server("us").Regions.TakeOver(w.Ctx, "ann", "ap", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		id := w.Deploy('1')
		if d := w.Await(id, starling.PhaseRollingOut); !slices.Equal(d.SkippedRegions, []string{"ap"}) {
			t.Fatalf("skipped: %v", d.SkippedRegions)
		}
		w.Isolated.Store("")
		time.Sleep(time.Minute)
		d := w.Await(id, starling.PhaseSucceeded)
		if h := d.Hook("pre.region.ap"); h == nil || h.State != starling.HookDone || len(d.Regions) != 3 || len(d.UnreachableRegions) > 0 {
			t.Errorf("hooks %+v, regions %+v, unreachable %v", d.Hooks, d.Regions, d.UnreachableRegions)
		}
	})
}
