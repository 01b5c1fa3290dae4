package appstate

import (
	"cmp"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The pause before retrying a goal that has failed because of the machine. It doubles with each attempt.
const (
	repairPauseMin = 5 * time.Second
	repairPauseMax = 10 * time.Minute
)

// secondTrialPause gives the servers time to revert a bad release first.
const secondTrialPause = 2 * time.Minute

// attempts is what the machine has learned from trying the goal's generation.
type attempts struct {
	history  blame.Starts
	repeated blame.Finding // of the failure that is being retried
	pause    time.Duration // before the next retry; zero: the shortest
	retryAt  time.Time

	earlier []starling.Digest // see MissingEarlier
}

// previousNeverRan reports whether the release before g, which has succeeded elsewhere, has failed here on a working disk.
func (s *State) previousNeverRan(g *starling.Goal) bool {
	if s.rec.Running == nil && s.attempts.repeated.Fault == starling.FaultPreviousRelease {
		return true
	}
	f := s.rec.Failed
	if f == nil || g.Previous.IsZero() || f.Artifact != g.Previous {
		return false
	}
	r := s.rec.Running
	recovered := r != nil && (r.Artifact == g.Previous || r.Generation.Compare(f.Generation) > 0)
	return !recovered && (f.Fault == "" || f.Fault == starling.FaultPreviousRelease)
}

func (s *State) noteAttempt(g *starling.Goal, e Switched) {
	if g.Generation != s.rec.Goal.Generation {
		return
	}
	s.attempts.repeated = blame.Finding{}
	if e.Started {
		s.attempts.history.Started(e.Before)
	}
}

// diagnose describes a failed operation, and schedules its retry if the machine is at fault.
func (s *State) diagnose(g *starling.Goal, e Switched) *Failure {
	f := failureOf(g, e.Problem.failure())
	f.Cause = e.Problem.Cause
	f.Artifact, f.History = g.Artifact, s.attempts.history
	previousFails := e.Before.PreviousFails || e.After.PreviousFails || s.Unhealthy() != ""
	f.Finding = f.History.Diagnose(blame.Checks{
		Disk:          cmp.Or(e.After.Disk, e.Before.Disk, e.Problem.Disk),
		PreviousFails: previousFails && !g.Doubts(s.rec.Running),
	}, &g.Deploy)
	f.Retry = f.Fault != ""
	olderRestarted := e.StoppedFirst && s.observed.Health != NoProcess && !e.After.PreviousFails
	if f.Fault == starling.FaultPreviousRelease && olderRestarted && s.previousNeverRan(g) {
		f.Retry = false // nothing would show a repair, and each attempt would interrupt an older release that works
	}
	pause := max(s.attempts.pause, repairPauseMin)
	if f.Fault == "" && e.Started && s.deservesSecondTrial() {
		f.Retry, pause = true, secondTrialPause
	}
	jitter := float64(starling.RankOf(s.node.Name, g.Deployment)) / float64(starling.CutoffAll.Limit()) / 2
	s.attempts.retryAt = s.now.Add(time.Duration(float64(pause) * (1 - jitter)))
	return f
}

// deservesSecondTrial reports whether a deployment may succeed although its first trial has failed here, perhaps by chance.
// The machine would otherwise keep the previous release until the next deployment.
func (s *State) deservesSecondTrial() bool {
	g := s.rec.Goal
	return g.Deploy.Strategy.MaxFailed == starling.MaxFailedAuto && g.Deploy.Strategy.AutoRevert && s.attempts.pause == 0
}

func (Tick) apply(s *State) bool { return cmp.Or(s.retryGoal(), s.retryStaging(), s.runs.seen) }

// retryGoal tries the goal again if the machine was at fault, and no longer appears to be.
func (s *State) retryGoal() bool {
	if !s.Failed() || !s.rec.Failed.Retry {
		return false
	}
	if s.operation != nil || s.now.Before(s.attempts.retryAt) || s.stillBroken() {
		return false
	}
	f := s.rec.Failed
	s.logInfo("retrying a goal that failed because of this machine", "generation", f.Generation.String(), "fault", f.Fault)
	s.attempts = attempts{history: f.History, repeated: f.Finding, pause: min(2*max(s.attempts.pause, repairPauseMin), repairPauseMax)}
	s.rec.Failed = nil
	s.recordChanged()
	return true
}

func (s *State) stillBroken() bool {
	previousDown := s.rec.Failed.Fault == starling.FaultPreviousRelease && s.observed.Health == Down
	return previousDown || s.observed.Disk != ""
}

// retriedProblem returns the most informative problem of the steps that are being retried, or nil.
func (s *State) retriedProblem() *Problem {
	problems := []*Problem{s.saving.problem, s.noSpace, s.image.noSpace}
	if s.downloading() && !s.DownloadsStaged() && !s.DownloadsEarlier() {
		problems = []*Problem{s.saving.problem, s.observed.Download}
	}
	for _, fault := range []starling.NodeFault{starling.FaultDiskFull, starling.FaultDiskReadOnly, starling.FaultDiskError} {
		for _, p := range problems {
			if p.disk() == fault {
				return p
			}
		}
	}
	return cmp.Or(problems...)
}

// finding returns the fault of the machine that keeps it from the goal.
func (s *State) finding() blame.Finding {
	problem := s.retriedProblem()
	switch {
	case s.Failed():
		return s.rec.Failed.Finding
	case s.attempts.repeated.Fault != "":
		return s.attempts.repeated
	case s.Phase() == RestoreFailed && !s.reached():
		return blame.Finding{Fault: starling.FaultPreviousRelease}
	case s.reached() && blame.IgnoresBroken(&s.rec.Goal.Deploy): // a failed self-test explains any problem of the release
	case problem == nil && s.observed.Disk != starling.FaultStalled:
		return blame.Finding{}
	}
	history := s.attempts.history
	if s.switchingToGoal() {
		history.Started(blame.Checks{}) // the real checks are known only when it ends
	}
	return history.Diagnose(blame.Checks{Disk: cmp.Or(problem.disk(), s.observed.Disk)}, &s.rec.Goal.Deploy)
}

// flagFault adds the machine's fault to a report.
func (s *State) flagFault(m *starling.MachineReport) {
	if m.State == starling.MachineHealthy {
		if s.mayHaveFilledDisk() {
			m.Fault, m.FaultAfterStart = starling.FaultDiskFull, true
		}
		return
	}
	f := s.finding()
	m.Fault, m.FaultAfterStart = f.Fault, f.AfterStart
	switch problem := s.retriedProblem(); {
	case m.State == starling.MachineFailed:
	case m.Fault != "":
		if s.Unhealthy() == "" { // the fault keeps the machine from the goal, but the running release is healthy
			m.Ailing, m.Reason, m.Parts, m.Cause = false, m.Fault.Text(), starling.ReasonParts{}, ""
		}
	case problem.diskFull() && !m.Ailing: // cells forward the reasons of ailing and failed machines only
		m.Ailing, m.Reason, m.Parts, m.Cause = true, "the machine's disk is full: "+problem.Errno, starling.ReasonParts{}, ""
	}
}

// mayHaveFilledDisk reports whether the disk has become full since the goal's release started.
func (s *State) mayHaveFilledDisk() bool {
	return s.observed.Disk == starling.FaultDiskFull && s.attempts.history.DiskWorked
}
