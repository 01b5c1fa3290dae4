package controlsim_test

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	answerWithin  = 30 * time.Second // of a failure, even if the leader changes
	reportWithin  = 2 * time.Second  // the leader knows what a machine has done
	elsewhereText = "cause is probably elsewhere"
)

// follow reads what `starling status` and `starling events` show, and passes it to the model.
func (s *trial) follow() {
	v := s.home().fsm.View()
	for _, automatic := range []bool{true, false} { // the end of a rollback may decide the fate of what waits
		for _, sub := range s.open {
			if d, ok := v.Deployment(sub.id); !ok {
				s.t.Fatalf("seed %d: deployment %s is gone", s.seed, sub.id)
			} else if d.Phase != sub.phase && automatic == (sub.kind == automaticRollback) {
				s.followPhase(sub, d)
			}
		}
	}
	s.open = slices.DeleteFunc(s.open, func(sub *submission) bool { return sub.phase.Terminal() })
	events, _ := v.EventsAfter(s.lastEvent.Index, s.lastEvent.N, math.MaxInt)
	for _, e := range events {
		s.lastEvent = e
		s.followEvent(&e)
	}
}

func (s *trial) followPhase(sub *submission, d *starling.Deployment) {
	if sub.kind == restartOrder {
		sub.release = s.releaseOf(d.Artifact, &d.Spec.Deploy)
	}
	if d.Phase == starling.PhaseQueued && sub.phase != "" {
		s.reached["postponed deployment"]++
	}
	if sub.phase, sub.reason = d.Phase, d.Reason; d.Phase.Terminal() {
		sub.endedAt = s.now
	}
	s.logf("  %s is %s %s", sub.id, d.Phase, d.Reason)
	switch d.Phase {
	case starling.PhaseRollingOut:
		s.noteRollout(sub)
	case starling.PhaseSucceeded:
		s.noteSuccess(sub)
	case starling.PhaseFailed, starling.PhaseCancelled:
		s.checkEnded(sub, d)
		s.noteFailure(sub, d)
	}
}

func (s *trial) followEvent(e *starling.Event) {
	if e.Type != starling.EventDeploymentUnhealthy && e.Type != starling.EventDeploymentReverted {
		return
	}
	s.logf("  event %s of %s: %s", e.Type, e.Deployment, e.Detail)
	s.explained = true
	if about := s.byID[e.Deployment]; about != nil {
		s.reasonGiven[about.release] = true
	}
	if strings.Contains(e.Detail, elsewhereText) {
		s.elsewhereDue = time.Time{}
		if s.elsewhereEvents++; s.elsewhereEvents > 1 {
			s.fault("repeated event that the cause is elsewhere", "%s", e.Deployment)
		}
	}
}

// checkRollback checks the need for an automatic rollback, and its target.
func (s *trial) checkRollback(sub *submission) {
	s.reached["automatic rollback"]++
	from, before := s.current().release, s.submissions[:len(s.submissions)-1]
	if s.rejections[from].certainty != no {
		s.reached["second automatic rollback"]++
	} else if s.now.Sub(s.exitedAt[from]) > crashMemory && !s.hookFailed {
		s.fault("rollback of a release that has not failed", "%s", from)
	}
	rollbacks, releases := 1, 0
	for _, o := range before {
		if o.kind == automaticRollback {
			rollbacks++
		} else if o.phase == starling.PhaseSucceeded && o.kind != restartOrder {
			releases++
		}
	}
	if rollbacks >= releases {
		s.fault("more automatic rollbacks than releases", "%d for %d", rollbacks, releases)
	}
	if s.rejections[sub.release].certainty == yes {
		s.fault("rollback to a rejected release", "%s", sub.release)
	}
	for _, t := range slices.Backward(s.tenures) {
		switch {
		case t.release == sub.release:
			return
		case t.proven == yes:
			s.fault("rollback beyond the newest proven release", "to %s, beyond %s", sub.release, t.release)
		case t.release != from && s.rejections[t.release].certainty == no:
			s.fault("rollback skipped a release that is not rejected", "to %s, beyond %s", sub.release, t.release)
		}
	}
	s.fault("rollback to a release that never succeeded", "%s", sub.release)
}

func (s *trial) rejectedSince(sub *submission) certainty {
	for c := s.rejections[sub.release].certainty; c > no; c-- {
		if s.rejections[sub.release].index[c] > sub.index {
			return c
		}
	}
	return no
}

func (s *trial) checkMayRollOut(sub *submission) {
	brings := slices.ContainsFunc(s.supervisors, func(m *supervisor) bool { return m.running() != sub.release })
	switch {
	case sub.kind == automaticRollback, !brings:
	case sub.unwatched: // a person has overruled the checks
	case s.rejectedSince(sub) == yes:
		s.reached["rejection of a waiting release"]++
		s.fault("rejected release came back", "%s brings %s", sub.id, sub.release)
	case s.rejections[sub.release].certainty == yes:
		s.reached["submission after a rejection"]++
	}
}

// checkSwitch checks that the end of an automatic rollback does not return a machine to the rejected release.
func (s *trial) checkSwitch(m *supervisor, c *change) {
	if m.service == nil || c.release == m.running() || s.rejections[c.release].certainty != yes {
		return
	}
	rollback := s.byID[m.service.goal.Deployment]
	if rollback.kind != automaticRollback || m.service.acceptedAt.IsZero() || !c.Goal.IsRevert() || s.byID[c.Goal.Deployment].index > rollback.index {
		return
	}
	if rollback.endedAt.Sub(m.service.acceptedAt) > reportWithin && rollback.phase == starling.PhaseFailed {
		s.fault("machine returned to a rejected release", "%s from %s to %s", m.Name, m.running(), c.release)
	}
}

// checkEnded checks that a commit was given up for a cause.
func (s *trial) checkEnded(sub *submission, d *starling.Deployment) {
	newer := s.byID[d.SupersededBy]
	switch {
	case d.Reason == "":
		s.fault("deployment ended without a reason", "%s", sub.id)
	case sub.kind != newCommit, sub.overruled:
	case newer != nil && newer.kind == newCommit && newer.index > sub.index:
		s.reached["superseded commit"]++
	case !s.now.Before(d.Deadline):
		s.reached["deadline"]++
	case s.rejectedSince(sub) != no:
		s.reached["rejection of a waiting release"]++
	case d.Phase == starling.PhaseFailed && (sub.exits > 0 || sub.hookFailed):
	case d.Phase == starling.PhaseFailed && sub.release == s.current().release && s.now.Sub(s.exitedAt[sub.release]) < crashMemory:
	case sub.release.works():
		s.fault("good commit lost", "%s of %s: %s", sub.id, sub.release, d.Reason)
	}
}

// disturbed reports whether anything but the releases' own bugs may explain the outcome. An outage counts for good,
// because later crashes are compared with those that it has caused.
func (s *trial) disturbed() bool { return s.hookFailed || !s.outage.until.IsZero() }

// provenHasCrashed reports whether a release's crashes may be compared with those of another one.
func (s *trial) provenHasCrashed(other release) bool {
	return slices.ContainsFunc(s.tenures, func(t *tenure) bool {
		return t.release != other && t.proven != no && !s.exitedAt[t.release].IsZero()
	})
}

// afterCrashes tells apart the faults that such a comparison may have caused.
func (s *trial) afterCrashes(r release) string {
	return map[bool]string{true: " (after crashes of a proven release)"}[s.provenHasCrashed(r)]
}

// checkWatchPassed checks that a watch which has run to its end had no cause for a rollback.
func (s *trial) checkWatchPassed(t *tenure) {
	if t.failingAt.IsZero() || t.watchEnd.Sub(t.failingAt) <= watchTolerance || s.disturbed() {
		return
	}
	if want, ok := s.fallback(); ok {
		s.fault("failing release passed its watch"+s.afterCrashes(t.release), "%s exited %d times, and %s works", t.release, t.exits, want)
	}
}

// checkRound checks time limits, and which machines are called broken.
func (s *trial) checkRound() {
	s.endWatch()
	if !s.elsewhereDue.IsZero() && s.now.After(s.elsewhereDue) {
		s.fault("no event that the cause is elsewhere", "the rollback to the proven release has failed")
	}
	s.checkCanary()
	for _, m := range s.supervisors {
		switch r := &m.report; {
		case r.Fault != "" && !m.mayLookBroken && !s.mayBeProven(m.running()):
			s.fault("machine called broken", "%s, which runs %s: %s", m.Name, m.running(), r.Fault)
		case r.Fault == "" && r.State == starling.MachineHealthy && m.Observe().Health == appstate.Up:
			m.mayLookBroken = false
		}
	}
}

// checkCanary checks that a rollout does not wait for machines on which its release keeps crashing.
func (s *trial) checkCanary() {
	sub := s.rollingOut()
	if sub == nil || sub.kind != newCommit || sub.unwatched || sub.loopingAt.IsZero() || sub.release == s.current().release {
		return
	}
	// The crashes of a proven release may excuse as many of the canary's, but not that it cannot run at all.
	excused := s.disturbed() || s.proven(sub.release) != no || s.provenHasCrashed(sub.release)
	switch looping := s.now.Sub(sub.loopingAt); {
	case looping > answerWithin && !sub.pausedUntil.IsZero() && !excused:
		s.fault("paused canary keeps crashing", "%s of %s", sub.id, sub.release)
	case looping > crashMemory && !s.inOutage() && s.exits(sub.release, healthyAfter):
		s.fault("canary that cannot start holds the rollout"+s.afterCrashes(sub.release), "%s of %s", sub.id, sub.release)
	}
}

// newestWorking returns the last release that was asked for and works.
func (s *trial) newestWorking() *submission {
	for _, sub := range slices.Backward(s.submissions) {
		if (sub.kind == newCommit || sub.kind == manualRollback) && sub.release.works() {
			return sub
		}
	}
	return s.submissions[0]
}

func (s *trial) allRun(r release) bool {
	return !slices.ContainsFunc(s.supervisors, func(m *supervisor) bool { return m.running() != r })
}

// checkRest checks what machines run once nothing is under way.
func (s *trial) checkRest() {
	newest := s.newestWorking()
	want, reachable := s.fallback()
	for _, m := range s.supervisors {
		switch runs := m.running(); {
		case reachable && runs != want && !s.disturbed():
			s.fault("not on the newest working release"+s.afterCrashes(runs), "%s runs %s, want %s", m.Name, runs, want)
		case runs == newest.release:
		case !runs.works() && !s.explained:
			s.fault("app fails without a reason"+s.afterCrashes(runs), "%s runs %s", m.Name, runs)
		case runs.works() && newest.reason == "" && !s.reasonGiven[newest.release] && !s.explained && !s.replacedByPerson(newest):
			s.fault("older release without a reason", "%s runs %s, want %s", m.Name, runs, newest.release)
		}
	}
	if reachable && s.allRun(want) && s.current().proven == yes {
		s.hookFailed = false
	}
}

// replacedByPerson reports whether a person has since gone back from a submission's release, perhaps to one that fails.
func (s *trial) replacedByPerson(sub *submission) bool {
	return slices.ContainsFunc(s.submissions, func(o *submission) bool { return o.kind == manualRollback && o.index > sub.index })
}
