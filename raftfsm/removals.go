package raftfsm

import (
	"fmt"
	"slices"
	"time"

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

// maxFormerNames bounds meta.FormerNames.
const maxFormerNames = 10_000

// HadMachine reports whether the name is among those that were last removed from the roster.
func (v View) HadMachine(name string) bool {
	return slices.Contains(v.meta.FormerNames, name)
}

func (t *tx) rememberNames(names ...string) {
	all := slices.Concat(t.meta.FormerNames, names)
	t.meta.FormerNames = all[max(0, len(all)-maxFormerNames):]
}

// maxRemovals bounds meta.Removed.
const maxRemovals = 1000

// removal records when a machine was removed.
type removal struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
	// ReplacedKey is set if another host has taken the name.
	ReplacedKey starling.Digest `json:"replaced_key,omitzero"`
}

// Replaced reports whether a key is that of a replaced host, even if its successor has been removed since.
func (v View) Replaced(name string, key starling.Digest) bool {
	if m, ok := v.Machine(name); key.IsZero() || ok && m.Key == key { // it has enrolled again
		return false
	}
	return slices.ContainsFunc(v.meta.Removed, func(r removal) bool { return r.Name == name && r.ReplacedKey == key })
}

// MustRememberRemoval reports whether a machine is revoked, or its receipt could undo its removal.
func (v View) MustRememberRemoval(name string, now time.Time) bool {
	m, ok := v.Machine(name)
	return ok && (m.Standing == starling.StandingRevoked || !m.Ephemeral() && v.enrolledUnseen(m, now))
}

// removed reports whether m is known to have been removed after it enrolled.
func (v View) removed(m *starling.Machine) bool {
	return slices.ContainsFunc(v.meta.Removed, func(r removal) bool { return r.Name == m.Name && !m.EnrolledAt.After(r.At) })
}

func (t *tx) rememberRemovals(more ...removal) {
	all := slices.Clone(t.meta.Removed)
	for _, r := range more {
		all = append(slices.DeleteFunc(all, func(o removal) bool { return o.Name == r.Name && o.ReplacedKey == r.ReplacedKey && !o.At.After(r.At) }), r)
	}
	t.meta.Removed = all[max(0, len(all)-maxRemovals):]
}

// maxReplacedInFeed bounds LastReplaced.
const maxReplacedInFeed = 32

// LastReplaced lists the hosts that were replaced last, oldest first.
func (v View) LastReplaced() (all []starling.ReplacedMachine) {
	for _, r := range v.meta.Removed {
		if v.Replaced(r.Name, r.ReplacedKey) {
			all = append(all, starling.ReplacedMachine{Name: r.Name, Key: r.ReplacedKey, At: r.At})
		}
	}
	return all[max(0, len(all)-maxReplacedInFeed):]
}

// repeatReplacements removes the hosts that were replaced since a snapshot. Their successors enrol again with their receipts.
func (t *tx) repeatReplacements(all []starling.ReplacedMachine) {
	for _, r := range all {
		if old := t.machine(r.Name); old != nil && old.rec.Key == r.Key {
			t.dropMachine(old)
		}
		t.rememberRemovals(removal{Name: r.Name, At: r.At, ReplacedKey: r.Key})
		t.meta.Level = max(t.meta.Level, MinLevel)
	}
}
