package fleet_test

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestNodesShowNoTextOfADeletedApp(t *testing.T) {
	old := starling.Generation{Epoch: 1, Sequence: 1}
	goal := &starling.Goal{App: "web", Home: "eu", Generation: old.Next().Next(), Stage: starling.StageActivate, Lineage: starling.Lineage{Deleted: old.Next()}}
	app := servertest.NewBench(t, "eu", nil).App("web", nil)
	b := servertest.NewBench(t, "us", nil)
	b.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: starling.Mirror{Home: "eu", Index: 9, Apps: []*starling.App{app}, Goals: []*starling.Goal{goal}}})
	reports := []starling.MachineReport{{App: "web", Generation: old, Reason: "crash"}, {App: "web", Generation: goal.Generation, Reason: "crash"}}
	fleet.HideFormerText(b.FSM.View(), reports)
	if reports[0].Reason == "crash" || reports[1].Reason != "crash" {
		t.Errorf("%+v", reports)
	}
}
