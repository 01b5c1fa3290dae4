package raftfsm

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// lostEnrolmentWithin is how long after a restore a machine may have its enrolment recorded again.
const lostEnrolmentWithin = 7 * 24 * time.Hour

// period is a span of time.
type period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// beganAfter reports whether this state's history starts after a time, as that of new servers does.
func (v View) beganAfter(at time.Time) bool {
	first := get[starling.Event](v.reader, tableEvents, byID, nil)
	return v.meta.Dropped == position{} && (first == nil || first.rec.At.After(at))
}

// LostEnrolment reports whether m enrolled at a time of which this state has no record: before its servers started
// empty, or between a snapshot and its restore. An ephemeral machine may also have been removed while it was cut off.
// Any other machine that the roster lacks was removed on purpose.
func (v View) LostEnrolment(m *starling.Machine, now time.Time) bool {
	if have, ok := v.Machine(m.Name); ok && (have.Standing == starling.StandingRevoked || !have.Key.IsZero() && !reenrolled(m, have)) {
		return false
	}
	return !v.removed(m) && (m.Ephemeral() || v.enrolledUnseen(m, now))
}

func (v View) enrolledUnseen(m *starling.Machine, now time.Time) bool {
	gap := v.meta.Gap
	return v.beganAfter(m.EnrolledAt) ||
		!m.EnrolledAt.Before(gap.From) && m.EnrolledAt.Before(gap.To) && now.Sub(gap.To) < lostEnrolmentWithin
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
		t.meta.Level = max(t.meta.Level, LevelReplacement)
	}
}
