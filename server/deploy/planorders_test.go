package deploy_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestPlanShowsNoChangeAfterStopAndStart(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Apply("", starling.Strategy{Bake: starling.Duration(time.Second)})
		w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		for _, step := range []struct {
			order   starling.Order
			changes int // a stopped app has no targets
		}{{starling.OrderStop, 1}, {starling.OrderStart, 0}} {
			d, _, err := w.Server("us").Deploy.Order(w.Ctx, "ann", "web", step.order, starling.OrderOptions{AtOnce: true}, "", starling.Origin{})
			if err != nil {
				t.Fatal(err)
			}
			w.Await(d.ID, starling.PhaseSucceeded)
			p, err := w.Server("us").Deploy.Plan(w.Ctx, starling.PlanRequest{App: "web"})
			if err != nil {
				t.Fatal(err)
			}
			if len(p.Changes) != step.changes {
				t.Errorf("after %s: %+v", step.order, p.Changes)
			}
		}
	})
}
