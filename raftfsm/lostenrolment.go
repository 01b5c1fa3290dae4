package raftfsm

import (
	"time"

	"github.com/starlingdeploy/starling"
)

// LevelLostEnrolment is the level needed to apply MachineRegister.Lost.
const LevelLostEnrolment = 5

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
// empty, or between a snapshot and its restore. Any other machine that the roster lacks was removed on purpose.
func (v View) LostEnrolment(m *starling.Machine, now time.Time) bool {
	if have, ok := v.Machine(m.Name); ok && (have.Standing == starling.StandingRevoked || !have.Key.IsZero() && !reenrolled(m, have)) {
		return false
	}
	gap := v.meta.Gap
	return v.beganAfter(m.EnrolledAt) ||
		!m.EnrolledAt.Before(gap.From) && m.EnrolledAt.Before(gap.To) && now.Sub(gap.To) < lostEnrolmentWithin
}
