package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWorkerCordonSurvivesRestores(t *testing.T) {
	d := newDriver(t)
	before := snapshotOf(t, d.fsm)
	d.must(d.cmd(TypeWorkerStanding, WorkerStanding{Name: "w", Standing: starling.StandingDraining, Cordon: true}))
	for name, v := range map[string]View{
		"older snapshot": d.restoreListing(t, before, d.fsm.View()),
		"new servers":    d.restoreListing(t, snapshotOf(t, d.fsm), New("east").View()),
	} {
		if w, ok := v.DrainingWorker("w"); !ok || !w.Cordon {
			t.Errorf("%s: %+v", name, w)
		}
	}
}
