package raftfsm

import (
	"bytes"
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

func TestAtOnceIsRecordedOnlyIfStopsAreDelayed(t *testing.T) {
	for story, want := range map[string]bool{"v1": false, "v1 capped": true} {
		w := playUnfinished(t, story)
		wantEqual(t, story, w.do(TypeSubmit, Submit{ID: "restart", App: "web", Order: starling.OrderRestart, AtOnce: true}).Deployment.AtOnce, want)
	}
}

func TestWhichSettingsMakeAnotherRelease(t *testing.T) {
	for name, c := range map[string]struct {
		spec starling.DeploySpec
		same bool
	}{
		"deregister delay": {starling.DeploySpec{DeregisterDelay: 1}, true},
		"hosts":            {starling.DeploySpec{Hosts: []string{"a.example"}}, true},
		"targets":          {starling.DeploySpec{Targets: "role == web"}, true},
		"strategy":         {starling.DeploySpec{Strategy: starling.Strategy{MaxUnavailable: "2"}}, true},
		"deadline":         {starling.DeploySpec{Deadline: 1}, true},
		"keep":             {starling.DeploySpec{Keep: 1}, true},
		"command":          {starling.DeploySpec{Run: []string{"serve"}}, false},
	} {
		wantEqual(t, name, bytes.Equal(runtimeSettings(c.spec), runtimeSettings(starling.DeploySpec{})), c.same)
	}
}
