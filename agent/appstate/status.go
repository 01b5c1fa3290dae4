package appstate

import (
	"cmp"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ReportKind says what to tell the servers.
type ReportKind int

// The kinds of report.
const (
	KeepReport    ReportKind = iota // nothing new: the last report still holds
	DropReport                      // the app does not concern this machine; see FinalReport
	RefusalReport                   // a goal cannot be attempted
	LeavingReport                   // progress in stopping the app
	GoalReport                      // progress towards the goal's release
)

// Status returns the machine's report. The caller adds its measurements, and masks and clips the reason.
func (s *State) Status() (starling.MachineReport, ReportKind) {
	s.updateHistory() // the observation may be newer than the last step
	kind := s.reportKind()
	if kind == KeepReport || kind == DropReport {
		return starling.MachineReport{}, kind
	}
	m := starling.MachineReport{Node: s.node.Name, Kept: s.rec.Kept(), RankLimits: true}
	if r := s.rec.Running; r != nil && !r.Artifact.IsZero() {
		m.Running, m.RunningDeployment = r.Artifact, r.Deployment
		if r.Anew != "" {
			m.RunningRestart = r.Generation
		}
	}
	g, why := s.rec.Goal, starling.Failure{}
	switch kind {
	case RefusalReport:
		m.State = starling.MachineFailed
		g, why = s.refusal()
		m.Reason, m.Parts = why.Encode()
	case LeavingReport:
		m.State, why = s.leavingProgress()
		m.Reason, m.Parts = why.Encode()
		m.Leaving = true
		s.flagFault(&m)
	case GoalReport:
		if m.State, why = s.progress(); m.State == "" {
			return starling.MachineReport{}, KeepReport
		}
		m.Cause = s.progressCause()
		m.Reason, m.Parts = s.flagUnhealthy(&m, why).Encode()
		s.flagFault(&m)
		s.history.Qualify(&m)
	}
	m.App, m.Generation = g.App, g.Generation
	return m, kind
}

// FinalReport replaces the last report of an app that has left the machine, since a cell's speaker would keep that.
func FinalReport(last *starling.MachineReport) starling.MachineReport {
	return starling.MachineReport{Node: last.Node, App: last.App, Generation: last.Generation, State: starling.MachineHealthy, Leaving: true, RankLimits: true}
}

func (s *State) reportKind() ReportKind {
	switch {
	case s.suspension != nil:
		return s.suspendedReportKind()
	case !s.Managed(), s.verification.pending != nil:
		return KeepReport
	case s.successor != nil && s.Failed():
		return RefusalReport
	case s.Phase() == Restoring && s.operation != nil: // the release is usually found running, as it was reported
		return KeepReport
	case s.placement == leaving:
		return LeavingReport
	case s.placement == absent:
		return DropReport
	}
	return GoalReport
}

func (s *State) suspendedReportKind() ReportKind {
	switch {
	case s.suspension.goal == nil:
		return KeepReport
	case s.mayTarget(s.suspension.goal):
		return RefusalReport
	case s.rec.Running == nil:
		return DropReport
	}
	return KeepReport // it says what still runs
}

func (s *State) refusal() (g *starling.Goal, why starling.Failure) {
	if s.suspension != nil {
		return s.suspension.goal, starling.Failure{Summary: s.suspension.reason}
	}
	return s.successor, s.rec.Failed.failure().Prefixed("cannot stop the deleted app of the same name: ")
}

func (s *State) leavingProgress() (starling.MachineState, starling.Failure) {
	switch {
	case s.Failed():
		return starling.MachineFailed, s.rec.Failed.failure()
	case s.switchingToGoal():
		return starling.MachineActivating, s.saving.problem.failure()
	case s.stopped(), s.Phase() == Idle && s.rec.Running == nil && s.saving.problem != nil:
		return starling.MachineHealthy, starling.Failure{}
	}
	return starling.MachineStaged, s.saving.problem.failure()
}

// progress returns the machine's state for the goal, or "" while there is nothing to report.
func (s *State) progress() (starling.MachineState, starling.Failure) {
	switch g := s.rec.Goal; {
	case s.Failed():
		return starling.MachineFailed, s.rec.Failed.failure()
	case s.reached():
		return s.condition()
	case s.switchingToGoal():
		return starling.MachineActivating, s.saving.problem.failure()
	case g.Artifact.IsZero(), s.staged():
		return starling.MachineStaged, s.saving.problem.failure()
	case !g.Stage.AtLeast(starling.StageFetch):
		return "", starling.Failure{}
	}
	return starling.MachineFetching, cmp.Or(s.observed.Download, s.saving.problem).failure()
}

// progressCause returns the code of the reason that progress returns.
func (s *State) progressCause() starling.Cause {
	switch {
	case s.Failed():
		return s.rec.Failed.Cause
	case !s.reached():
		return ""
	case s.restoration.problem == nil && (!s.runningSaved() || s.Phase() != Idle):
		return ""
	}
	return s.unhealthyCause()
}

// unhealthyCause returns the code of what Unhealthy returns.
func (s *State) unhealthyCause() starling.Cause {
	if p := s.restoration.problem; p != nil {
		return p.Cause
	}
	return s.observed.Cause
}

// condition returns the state and the reason that the machine reports once it has applied the goal.
func (s *State) condition() (starling.MachineState, starling.Failure) {
	switch {
	case s.restoration.problem != nil:
		return starling.MachineActivating, s.restoration.problem.failure().Prefixed("cannot start the release; retrying: ")
	case !s.runningSaved(), s.Phase() != Idle:
		return starling.MachineActivating, s.saving.problem.failure()
	case s.observed.Health == Down:
		return starling.MachineActivating, s.observed.failure()
	case s.observed.Health == Ended:
		return starling.MachineFailed, s.observed.failure()
	}
	return starling.MachineHealthy, s.observed.failure()
}

// reached reports whether the goal was applied here. Later problems are not failures of its activation.
func (s *State) reached() bool {
	switch {
	case s.Failed():
		return false
	case s.rec.Running == nil:
		return s.rec.Goal.Artifact.IsZero()
	}
	return s.rec.runs(s.rec.Goal.Generation)
}

// flagUnhealthy notes in m that the running release is unhealthy. It returns why, with the problem of the previous release, if any.
func (s *State) flagUnhealthy(m *starling.MachineReport, why starling.Failure) starling.Failure {
	if s.reached() {
		m.Ailing = m.State != starling.MachineHealthy && why != starling.Failure{}
	} else if running := s.unhealthy(); running != (starling.Failure{}) {
		m.Ailing, m.Previous, m.Cause = true, true, cmp.Or(m.Cause, s.unhealthyCause())
		return why.Join("; ", running.Prefixed(starling.StillRunningText))
	}
	return why
}

// Unhealthy returns what is wrong with the running release; "" if nothing is, or nothing is known yet.
func (s *State) Unhealthy() string { return s.unhealthy().String() }

func (s *State) unhealthy() starling.Failure {
	switch {
	case s.restoration.problem != nil:
		return s.restoration.problem.failure().Prefixed("cannot start it; retrying: ")
	case s.observed.Health == Up:
		return starling.Failure{}
	}
	return s.observed.failure()
}

// NotReady is empty if a release runs and is healthy, even the previous one during a rollout. There must be a goal.
func (s *State) NotReady() string {
	if s.Phase() == Suspended {
		return "the agent has failed for this app"
	}
	if s.Phase() == Idle && s.rec.Running != nil {
		if s.observed.Health == Up || s.observed.Health == NoProcess {
			return ""
		}
		return cmp.Or(s.observed.Remark, "it is starting, and has not passed its health check yet")
	}
	switch state, why := s.progress(); {
	case why != starling.Failure{}:
		return string(state) + ": " + why.String()
	case state == starling.MachineStaged, state == "":
		return "waiting for its wave"
	default:
		return string(state)
	}
}
