package fleet_test

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRegionRemembersTheNamesOfRemovedMachines(t *testing.T) {
	f := servertest.NewCellFleet(t, 8, 4)
	f.Must(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: "m1"})
	f.Must(raftfsm.TypeMachinePrune, raftfsm.MachinePrune{Machines: []raftfsm.PrunedMachine{{Name: "m2"}, {Name: "m3"}, {Name: "other"}}})
	for name, want := range map[string]bool{"m1": true, "m2": true, "m3": true, "other": false} {
		_, err := f.Server.Fleet.Node(t.Context(), name)
		if _, removed := errors.AsType[*starling.RemovedError](err); removed != want || !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("%s: %v, removed: %t", name, err, removed)
		}
	}
}
