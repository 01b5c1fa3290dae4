package deploy_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/internal/config/compatmode"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func appWithDefaults(name string, version starling.Defaults) starling.App {
	app := starling.App{Name: name, Deploy: starling.DeploySpec{Run: []string{"./app"}, Switch: starling.SwitchProxy, Defaults: version}}
	app.SetDefaults()
	return app
}

func TestDefaultsAndStopsInEachMode(t *testing.T) {
	for name, c := range map[string]struct {
		mode           compatmode.Mode
		inFile, want   starling.Defaults
		queue, cancels bool
	}{
		"no setting":           {want: 4, cancels: true},
		"defaults = 5":         {inFile: 5, want: 5, cancels: true},
		"defaults = 3":         {inFile: 3, want: 3, cancels: true},
		"a queued stop":        {want: 4, queue: true},
		"0.3":                  {mode: compatmode.Release03, want: 3},
		"0.3 and defaults = 5": {mode: compatmode.Release03, inFile: 5, want: 5, cancels: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(cfg *server.Config) { cfg.Compat = c.mode },
				append(servertest.MachineNodes("us", 1), servertest.Node("us", "c1", starling.RoleCache))...)
			term, file := b.Elect(), appWithDefaults("web", c.inFile)
			plan, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", Spec: &file, Artifact: b.Artifact("one")})
			if err != nil || plan.Defaults != c.want || len(plan.HigherDefaults) != int(starling.LatestDefaults-c.want) {
				t.Fatalf("plan %+v: %v", plan, err)
			}
			app, err := b.Server.Deploy.ApplyApp(t.Context(), "ann", file, nil)
			if err != nil || app.Deploy.EffectiveDefaults() != c.want {
				t.Fatalf("app %+v: %v", app, err)
			}
			b.Submit("d1", "web", b.Artifact("one"), "us")
			b.RollOut(term, "d1", servertest.Names(servertest.MachineNodes("us", 1))...)

			plan, err = b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", Spec: new(appWithDefaults("web", starling.LatestDefaults))})
			if err != nil || len(plan.HigherDefaults) != int(starling.LatestDefaults-c.want) {
				t.Fatalf("plan that raises the defaults %+v: %v", plan, err)
			}

			b.Submit("d2", "web", b.Artifact("two"), "us")
			b.Look(term)
			servertest.WantPhase(t, b.Deployment("d2"), starling.PhaseReplicating)
			if _, _, err := b.Server.Deploy.Order(t.Context(), "ann", "web", starling.OrderStop, starling.OrderOptions{Queue: c.queue}, "", starling.Origin{}); err != nil {
				t.Fatal(err)
			}
			if phase := b.Deployment("d2").Phase; (phase == starling.PhaseCancelled) != c.cancels {
				t.Errorf("after the stop, the deployment is %s", phase)
			}
		})
	}
}

func TestOnlyTheFirstAppWithDefaults5NeedsEveryRegion(t *testing.T) {
	testenv.Integration(t)
	for _, first := range []bool{true, false} {
		t.Run(fmt.Sprint("first=", first), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := servertest.NewFarWorld(t)
				earlier := appWithDefaults("earlier", starling.Defaults5)
				if first {
					earlier.Deploy.Defaults = starling.Defaults4
				}
				if _, err := w.Server("us").Deploy.ApplyApp(w.Ctx, "ann", earlier, nil); err != nil {
					t.Fatal(err)
				}
				w.Isolated.Store("ap")
				_, err := w.Server("us").Deploy.ApplyApp(w.Ctx, "ann", appWithDefaults("later", starling.Defaults5), nil)
				if first {
					testenv.WantError(t, err, starling.ErrConflict, "defaults = 5 can be used once region ap confirms")
				} else if err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestDockerfileNeedsUpgradedRegions(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Isolated.Store("ap")
		app := starling.App{Name: "image", Source: starling.SourceSpec{Git: "https://git.example/a"}, Build: &starling.BuildSpec{Dockerfile: "Dockerfile"}}
		app.SetDefaults()
		_, err := w.Server("us").Deploy.ApplyApp(w.Ctx, "ann", app, nil)
		testenv.WantError(t, err, starling.ErrConflict, "build.dockerfile can be used once region ap confirms")
	})
}
