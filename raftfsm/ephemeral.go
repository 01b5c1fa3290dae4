package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeMachinePrune removes many machines.
const TypeMachinePrune Type = "machine.prune"

// MaxPrunedMachines bounds one MachinePrune.
const MaxPrunedMachines = 1000

// MachinePrune removes machines. It skips those that are unknown, revoked, or have another key by now.
type MachinePrune struct {
	Machines []PrunedMachine `json:"machines"`
}

// PrunedMachine identifies a machine to remove.
type PrunedMachine struct {
	Name     string          `json:"name"`
	Key      starling.Digest `json:"key,omitzero"`
	Remember bool            `json:"remember,omitempty"` // as in MachineRemove
}

func (t *tx) machinePrune(p *MachinePrune) (Result, error) {
	if len(p.Machines) > MaxPrunedMachines {
		return Result{}, starling.Invalidf("machines", "%d machines exceed the limit of %d", len(p.Machines), MaxPrunedMachines)
	}
	var names []string
	var remembered []removal
	for _, m := range p.Machines {
		old := t.machine(m.Name)
		if old == nil || old.rec.Key != m.Key || old.rec.Standing == starling.StandingRevoked {
			continue
		}
		t.dropMachine(old)
		if names = append(names, m.Name); m.Remember {
			remembered = append(remembered, removal{Name: m.Name, At: t.now})
		}
	}
	t.rememberNames(names...)
	if len(remembered) > 0 {
		t.rememberRemovals(remembered...)
	}
	switch len(names) {
	case 0:
	case 1:
		t.emit(starling.Event{Type: starling.EventMachineRemoved, Detail: names[0]})
	default:
		t.emit(starling.Event{Type: starling.EventMachineRemoved, Detail: fmt.Sprintf("%s and %d more", names[0], len(names)-1)})
	}
	return Result{}, nil
}

// dropMachine takes a machine off the roster. An ephemeral one gives back its use of the join token.
func (t *tx) dropMachine(old *row[starling.Machine]) {
	gone := *old.rec
	t.move(old, &gone, "")
	if r := t.machine(gone.Name); r != nil {
		drop(t, tableMachines, r)
	}
	t.meta.Machines--
	if gone.Ephemeral() {
		t.countUse(gone.Token, -1)
	}
}

// countUse changes the uses of a join token, if it is still stored.
func (t *tx) countUse(id string, by int) {
	if token := t.joinToken(id); token != nil {
		next := *token.rec
		next.Uses = max(0, next.Uses+by)
		put(t, tableJoinTokens, token, &row[starling.JoinToken]{rec: &next})
	}
}

// Superseded reports whether id is that of an ephemeral machine whose name another machine has taken.
func (v View) Superseded(id starling.Identity) bool {
	if id.EphemeralKey.IsZero() {
		return false
	}
	m, ok := v.Machine(id.Name)
	return ok && m.Key != id.EphemeralKey && m.Standing != starling.StandingRevoked
}
