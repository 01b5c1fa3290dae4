package controlsim_test

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// This file derives the state of each release from the phases of deployments and from what processes did. It uses no
// production code, and reads no recorded state of a release.

const (
	watchTime      = 2 * time.Minute
	watchTolerance = 5 * time.Second
	enoughCrashes  = 3 // to tell a failing release from chance, on more than one machine
)

// certainty is an answer of the model. It is maybe where the rules or the timing allow both.
type certainty int

const (
	no certainty = iota
	maybe
	yes
)

// tenure is a period in which a release was the app's.
type tenure struct {
	release release
	proven  certainty

	watchEnd  time.Time // zero: it is not being watched
	exits     int       // during this watch
	failingAt time.Time // when those were enough for a rollback
}

type rejection struct {
	certainty
	index [yes + 1]uint64 // in the home's log, of the last rejection with each certainty
}

// standings is what is known of an app's releases.
type standings struct {
	tenures    []*tenure // oldest first
	rejections map[release]rejection
	exitedAt   map[release]time.Time // most recently
}

func (m *standings) current() *tenure {
	if len(m.tenures) == 0 {
		return &tenure{}
	}
	return m.tenures[len(m.tenures)-1]
}

// proven returns the state of a release's last tenure.
func (m *standings) proven(r release) certainty {
	for _, t := range slices.Backward(m.tenures) {
		if t.release == r {
			return t.proven
		}
	}
	return no
}

// fallback returns the newest release that works and that automatic rollbacks are certain to reach.
func (m *standings) fallback() (release, bool) {
	for _, t := range slices.Backward(m.tenures) {
		if t.release.works() && m.rejections[t.release].certainty == no {
			return t.release, true
		}
		if t.proven != no {
			break
		}
	}
	return release{}, false
}

func (s *trial) reject(r release, c certainty) {
	last := s.rejections[r]
	last.certainty, last.index[c] = max(c, last.certainty), s.home().fsm.View().Index()
	s.rejections[r] = last
}

func (s *trial) beginWatch() {
	if t := s.current(); t.proven != yes && s.rejections[t.release].certainty != yes {
		t.watchEnd, t.exits, t.failingAt = s.now.Add(watchTime), 0, time.Time{}
	}
}

func (s *trial) stopWatch() {
	t := s.current()
	if !t.watchEnd.IsZero() && t.watchEnd.Sub(s.now) <= watchTolerance {
		t.proven = max(t.proven, maybe)
	}
	t.watchEnd = time.Time{}
}

// endWatch proves the current release once its watch is certainly over.
func (s *trial) endWatch() {
	t := s.current()
	if t.watchEnd.IsZero() || s.now.Sub(t.watchEnd) <= watchTolerance {
		return
	}
	s.checkWatchPassed(t)
	if t.watchEnd, t.proven = (time.Time{}), maybe; t.exits == 0 && s.rejections[t.release].certainty == no {
		t.proven = yes
		s.reached["proven"]++
	}
}

// mayBeProven is like proven, but also covers the last seconds of a watch.
func (s *trial) mayBeProven(r release) bool {
	t := s.current()
	return s.proven(r) != no || t.release == r && !t.watchEnd.IsZero() && t.watchEnd.Sub(s.now) <= watchTolerance
}

// noteExit records that a process has crashed or failed to start.
func (s *trial) noteExit(m *supervisor, r release) {
	s.exitedAt[r] = s.now
	m.mayLookBroken = m.mayLookBroken || s.inOutage() || s.mayBeProven(r)
	sub := s.rollingOut()
	if t := s.current(); t.release == r && !t.watchEnd.IsZero() {
		if t.exits++; t.failingAt.IsZero() && (t.exits >= enoughCrashes || len(s.machines) == 1) {
			t.failingAt = s.now
		}
	} else if t.release == r && t.proven == no && sub != nil && sub.kind == newCommit {
		s.reached["crash during the next rollout"]++
	}
	if sub != nil && sub.release == r {
		sub.othersFail = sub.othersFail || m.mayLookBroken || s.mayBeProven(m.running()) && !m.running().works()
		if sub.exits++; sub.exits == enoughCrashes {
			sub.loopingAt = s.now
		}
		if !sub.pausedUntil.IsZero() {
			s.reached["crash of a paused canary"]++
		}
	}
}

// noteStart records that a machine has become healthy on a goal.
func (s *trial) noteStart(m *supervisor, g *starling.Goal) {
	if sub := s.rollingOut(); sub != nil && sub.id == g.Deployment && sub.release == m.running() {
		sub.started = true
	}
}

func (s *trial) noteSubmission(sub *submission) {
	t := s.current()
	switch sub.kind {
	case manualRollback:
		for _, other := range s.open {
			other.overruled = other != sub
			if other.overruled && other.rolledOut {
				s.reject(other.release, maybe)
			}
		}
		s.stopWatch()
		t.proven = max(t.proven, maybe) // if the rollback fails, the rules do not say whether the watch returns
		s.reject(t.release, maybe)
	case automaticRollback:
		s.checkRollback(sub)
		if t.watchEnd = (time.Time{}); t.release != sub.release {
			s.reject(t.release, yes)
		}
	}
}

// noteGivingUp records that the server has answered a failure without a rollback.
func (s *trial) noteGivingUp() {
	if t := s.current(); t.proven != yes {
		t.watchEnd = time.Time{}
		s.reject(t.release, maybe)
	}
}

func (s *trial) noteRollout(sub *submission) {
	s.checkMayRollOut(sub)
	if sub.rolledOut = true; sub.release != s.current().release {
		s.stopWatch()
	}
	if t := s.current(); sub.unwatched && sub.release == t.release { // this is how a person ends a watch
		t.watchEnd, t.proven = time.Time{}, max(t.proven, maybe)
	}
	if sub.kind != automaticRollback {
		s.elsewhereEvents = 0
	}
}

func (s *trial) noteSuccess(sub *submission) {
	t, rejected := s.current(), s.rejections[sub.release].certainty
	next := &tenure{release: sub.release}
	s.explained = false
	switch {
	case sub.unwatched, len(s.tenures) == 0:
		next.proven = yes
	case sub.kind == automaticRollback:
		next.proven = s.proven(sub.release)
	case t.release != sub.release:
	case rejected == no:
		return
	case sub.kind == restartOrder: // the rules do not say whether it ends a rejection
		t.proven, s.rejections[t.release] = max(t.proven, maybe), rejection{maybe, s.rejections[t.release].index}
		return
	case rejected == maybe, t.proven != no:
		next.proven = maybe
	}
	delete(s.rejections, sub.release)
	s.tenures = append(s.tenures, next)
	s.beginWatch()
}

func (s *trial) noteFailure(sub *submission, d *starling.Deployment) {
	failed, unchanged := d.Phase == starling.PhaseFailed, sub.release == s.current().release
	s.explained = s.explained || failed && d.Reason != ""
	if sub.kind == automaticRollback {
		if failed {
			s.noteFailedRollback(sub)
		}
		return
	}
	switch {
	case !failed, !sub.rolledOut, sub.exits == 0 && !sub.hookFailed:
	case sub.othersFail, s.proven(sub.release) != no: // the cause may be elsewhere
		s.reject(sub.release, maybe)
	case sub.kind == newCommit && !unchanged && !sub.hookFailed && s.now.Before(d.Deadline):
		s.reject(sub.release, yes)
	case sub.exits > 0 || !sub.workerHookFailed:
		s.reject(sub.release, maybe)
	}
	if sub.rolledOut && !unchanged && !sub.overruled {
		s.beginWatch()
	}
}

func (s *trial) noteFailedRollback(sub *submission) {
	s.reached["failed automatic rollback"]++
	s.reasonGiven[sub.release] = true
	proven := s.proven(sub.release)
	s.reject(sub.release, yes-proven)
	if proven == yes && !sub.hookFailed {
		s.reached["proven release fails too"]++
		s.elsewhereDue = s.now.Add(answerWithin)
	}
	if sub.started {
		s.tenures = append(s.tenures, &tenure{release: sub.release, proven: proven})
	}
}
