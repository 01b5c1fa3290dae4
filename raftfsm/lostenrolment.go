package raftfsm

import (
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
