package appstate

// demand is what the newest goal, or a drain, asks of the machine now.
type demand int

const (
	goalWaits   demand = iota // for its wave, or it has failed here
	urgentWaits               // the same, for a rollback, revert or stop
	goalDue
	urgentDue
	drain
	demands
)

// ruling says what becomes of an operation in progress.
type ruling int

const (
	finish ruling = iota
	cancel
	// finishIfReplacing finishes only an operation that replaces another release. If it were cancelled and the due goal
	// failed, that outdated or faulty release would stay.
	finishIfReplacing
)

// superseded describes an operation for a goal that no longer matters. It is never the reason of a target.
const superseded Reason = "superseded"

// interruptions says which demand interrupts which operation. Nothing interrupts a restore.
var interruptions = map[Reason][demands]ruling{
	Current:          {goalWaits: finish, urgentWaits: finish, goalDue: finish, urgentDue: finish, drain: cancel},
	UnfinishedRevert: {goalWaits: finish, urgentWaits: finish, goalDue: finishIfReplacing, urgentDue: cancel, drain: cancel},
	MissedRelease:    {goalWaits: finish, urgentWaits: cancel, goalDue: finishIfReplacing, urgentDue: cancel, drain: cancel},
	superseded:       {goalWaits: cancel, urgentWaits: cancel, goalDue: cancel, urgentDue: cancel, drain: cancel},
}

func (s *State) demand() demand {
	urgent, due := s.rec.Goal.EffectiveKind().Urgent(), s.due()
	switch {
	case s.rec.Drained:
		return drain
	case urgent && due:
		return urgentDue
	case due:
		return goalDue
	case urgent:
		return urgentWaits
	}
	return goalWaits
}

// reasonOf returns why an operation for t matters now, which may differ from why it started.
func (s *State) reasonOf(t Target) Reason {
	switch {
	case t.Goal.Generation == s.rec.Goal.Generation:
		return Current
	case s.revertsToPrevious(t.Goal): // includes the current baseline, which has the form of a revert
		return UnfinishedRevert
	case t.Reason == MissedRelease:
		return MissedRelease
	}
	return superseded
}

// interrupts reports whether the current demand ends an operation for t.
func (s *State) interrupts(t Target) bool {
	r := interruptions[s.reasonOf(t)][s.demand()]
	if r == finishIfReplacing {
		return s.rec.Running == nil || s.rec.Adoptable(t.Goal)
	}
	return r == cancel
}

func (s *State) interruptOperation() {
	switch t := *s.operation; {
	case !s.interrupts(t):
	case s.reasonOf(t) == Current:
		s.emit(Cancel{Cause: "this machine is being drained"})
	default:
		s.emit(Cancel{
			Cause: "superseded by a newer goal", Hurry: s.demand() == urgentDue && s.rec.Holds(s.Wanted()),
			PreviousWanted: s.due() && s.WantsRelease() && s.sameRelease(s.rec.Running, s.rec.Goal),
		})
	}
}
