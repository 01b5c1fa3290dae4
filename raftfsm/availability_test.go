package raftfsm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEarlierReleasesInheritTheCapAndTheDelay(t *testing.T) {
	for name, sub := range map[string]*Submit{
		"revert":           nil,
		"rollback":         {Rollback: true, Stepwise: true},
		"rollback at once": {Rollback: true, Stepwise: true, AtOnce: true},
		"restart":          {Order: starling.OrderRestart},
		"restart at once":  {Order: starling.OrderRestart, AtOnce: true},
	} {
		w := hookedReleases(t)
		w.apply(func(d *starling.DeploySpec) {
			d.Strategy.MaxUnavailable, d.DeregisterDelay = "2", starling.Duration(time.Minute)
		})
		if sub == nil {
			if err := w.step("v3!"); err != nil {
				t.Fatal(err)
			}
		} else {
			id, err := w.submit(*sub)
			if err != nil {
				t.Fatal(err)
			}
			w.rollOut(id)
		}
		g, _ := w.fsm.View().Goal("web")
		if g.Deploy.Strategy.MaxUnavailable != "2" || g.Deploy.DeregisterDelay.D() != time.Minute || g.AtOnce != (sub != nil && sub.AtOnce) {
			t.Errorf("%s: %+v", name, g)
		}
	}
}
