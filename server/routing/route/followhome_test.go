package route_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRequestFollowsATakeoverThatArrivesLater(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		w.Apply("", starling.Strategy{})
		time.Sleep(2 * time.Second)
		w.Isolated.Store("us")
		if _, err := w.Server("eu").Regions.TakeOver(t.Context(), "ann", "us", true); err != nil {
			t.Fatal(err)
		}
		late, began := w.Server("ap").Replica, time.Now()
		if home := late.View().HomeOf("web"); home != "us" {
			t.Fatalf("the server already knows the home %q", home)
		}
		if via, err := late.Router.Route(t.Context(), "web", ""); via == nil || err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
