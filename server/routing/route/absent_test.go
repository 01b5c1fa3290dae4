package route_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/routing/route"
)

func TestNewAppsDoNotWaitForMirrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		eu := w.Server("eu")
		w.Apply("", starling.Strategy{})
		if via, err := eu.Replica.Router.Route(t.Context(), "web", ""); via == nil || err != nil {
			t.Fatalf("an app that another region has just created: %v, %v", via, err)
		}
		for _, absent := range []string{"", "ap"} {
			w.Isolated.Store(absent)
			time.Sleep(15 * time.Second)
			for i := range 3 { // the requests of app apply
				app, began := starling.App{Name: fmt.Sprint("new", absent, i)}, time.Now()
				app.SetDefaults()
				if _, err := eu.Replica.Router.Route(t.Context(), app.Name, ""); !errors.Is(err, starling.ErrNotFound) {
					t.Fatal(err)
				}
				if _, err := eu.Deploy.ApplyApp(t.Context(), "ann", app, nil); err != nil {
					t.Fatal(err)
				}
				if _, err := eu.Deploy.Plan(t.Context(), starling.PlanRequest{App: app.Name, Spec: &app}); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); i > 0 && took >= route.MirrorWait/2 {
					t.Errorf("absent region %q: app %d took %s of virtual time", absent, i, took)
				}
			}
		}
	})
}
