package controlsim_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const workerHookTime = 4 * time.Second

// answerFailures is the step of deploy.Service.RevertWatched.
func (s *trial) answerFailures() {
	for _, due := range s.home().leader.DueReverts() {
		if t, payload, ok := s.home().fsm.View().AnswerFailure(due, s.now, func(*starling.Release) error { return nil }); ok {
			s.answer(t, payload)
		}
	}
}

// answer proposes the server's answer to a failing release.
func (s *trial) answer(t raftfsm.Type, payload any) {
	if sub, ok := payload.(raftfsm.Submit); ok {
		s.submit(sub, &submission{kind: automaticRollback})
	} else if s.command(t, payload) {
		s.noteGivingUp()
		s.observe()
	}
}

// command proposes in the home region, and reports whether the command was accepted.
func (s *trial) command(t raftfsm.Type, payload any) bool {
	err := s.propose(s.home(), t, payload).Err
	if errors.Is(err, starling.ErrConflict) || errors.Is(err, starling.ErrFenced) {
		s.logf("  %s refused: %v", t, err)
		return false
	}
	s.must(err)
	return true
}

// submit fills in a submission as deploy.Service.Enqueue does.
func (s *trial) submit(p raftfsm.Submit, sub *submission) bool {
	p.ID, p.App = fmt.Sprint("d-", len(s.submissions)+1), appName
	p.Supersede = p.Order == "" && s.app.Deploy.Strategy.Queue == starling.QueueLatest
	p.ExactWaves = !p.Rollback
	if p.Preempt {
		p.CancelCause = starling.CausePreempted
	}
	for _, r := range s.regions {
		p.Regions = append(p.Regions, r.name)
	}
	if !s.command(raftfsm.TypeSubmit, p) {
		return false
	}
	v := s.home().fsm.View()
	d, _ := v.Deployment(p.ID)
	if sub.kind != newCommit {
		sub.release = s.releaseOf(d.Artifact, &d.Spec.Deploy)
	}
	sub.id, sub.index, sub.unwatched = p.ID, v.Index(), p.IgnoreMetrics != "" || sub.kind == manualRollback
	s.submissions, s.open, s.byID[p.ID] = append(s.submissions, sub), append(s.open, sub), sub
	s.logf("  %s: %s %s", sub.id, sub.kind, sub.release)
	s.noteSubmission(sub)
	s.observe()
	return true
}

// runHooks is the worker that runs deployment hooks.
func (s *trial) runHooks() {
	const worker = "server/hook"
	v := s.home().fsm.View()
	for _, d := range v.ActiveOf(appName) {
		for _, h := range d.Hooks {
			if h.State != starling.HookRunning {
				continue
			}
			if s.now.Sub(h.BeganAt) >= workerHookTime {
				end := raftfsm.HookEnd{ID: d.ID, Hook: h.Name(), Lease: h.Lease}
				if s.hookFails(map[bool]string{false: workerPre, true: workerPost}[h.Post], d.ID, false) {
					end.Failed, end.Reason = true, "exit status 1"
					s.byID[d.ID].workerHookFailed = true
				}
				s.command(raftfsm.TypeHookEnd, end)
				s.observe()
			}
			return
		}
	}
	if waiting := v.HooksWaiting(s.home().name, worker); len(waiting) > 0 {
		w := waiting[0]
		s.command(raftfsm.TypeHookLease, raftfsm.HookLease{ID: w.Deployment.ID, Hook: w.Run.Name(), Region: s.home().name, Worker: worker})
	}
}
