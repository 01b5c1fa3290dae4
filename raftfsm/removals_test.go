package raftfsm

import (
	"strconv"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFormerNamesAreBounded(t *testing.T) {
	var (
		change tx
		names  []string
	)
	for i := range 10_000 {
		names = append(names, strconv.Itoa(i))
	}
	change.rememberNames(names...)
	before := View{meta: change.meta}
	change.rememberNames("last")
	if after := (View{meta: change.meta}); after.HadMachine("0") || !after.HadMachine("1") || !after.HadMachine("last") {
		t.Errorf("the newest %d names are not kept", maxFormerNames)
	}
	if !before.HadMachine("0") || before.HadMachine("last") {
		t.Error("an earlier view has changed")
	}
}

func TestRemovedMachinesAreRememberedByName(t *testing.T) {
	d := newDriver(t)
	had := func(v View) (names []string) {
		for _, name := range []string{"removed", "pruned", "revoked", "present"} {
			if v.HadMachine(name) {
				names = append(names, name)
			}
		}
		return names
	}
	for _, name := range []string{"removed", "pruned", "revoked", "present"} {
		d.register(name, "a", "r1", 10)
	}
	d.do(TypeMachineStanding, MachineStanding{Name: "revoked", Standing: starling.StandingRevoked})
	d.do(TypeMachineRemove, MachineRemove{Name: "removed"})
	snapshot := snapshotOf(t, d.fsm)
	d.do(TypeMachinePrune, MachinePrune{Machines: []PrunedMachine{{Name: "pruned"}, {Name: "revoked"}}})
	live := d.fsm.View()
	wantEqual(t, "live", had(live), []string{"removed", "pruned"})
	wantEqual(t, "restored in place", had(d.restoreListing(t, snapshot, live)), []string{"removed", "pruned"})
	wantEqual(t, "restored on new servers", had(d.restoreListing(t, snapshot, New("east").View())), []string{"removed"})
}
