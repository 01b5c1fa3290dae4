package controlsim_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

type submissionKind string

const (
	newCommit         submissionKind = "deployment of"
	restartOrder      submissionKind = "restart of"
	manualRollback    submissionKind = "rollback to"
	automaticRollback submissionKind = "automatic rollback to"
)

// submission is a deployment, with what has happened to it in the simulated world.
type submission struct {
	id        string
	kind      submissionKind
	release   release
	sha       string
	index     uint64 // in the home's log
	unwatched bool

	phase     starling.Phase
	reason    string
	rolledOut bool
	endedAt   time.Time

	approveAfter time.Duration
	pausedUntil  time.Time // zero: it is not paused
	overruled    bool      // by a person's rollback

	exits            int       // of its release's processes, during the rollout
	loopingAt        time.Time // when there had been enoughCrashes
	othersFail       bool      // so did a proven release or a dependency, on one of those machines
	started          bool      // a machine has become healthy on it
	hookFailed       bool
	workerHookFailed bool
}

func (s *trial) actions() []action {
	all := []action{
		{"good commit", 4, func() bool { return s.commit(&program{bugs: s.head.bugs}) }},
		{"fix", 3, func() bool { return len(s.head.bugs) > 0 && s.commit(&program{}) }},
		{"commit that fails at start", 2, func() bool { return s.commit(&program{bugs: s.head.bugs, failsAtStart: true}) }},
		{"commit with a bug", 5, s.commitBug},
		{"trigger", 12, s.triggerBug},
		{"same artifact", 2, func() bool { return s.deploy(s.earlier().release.program, raftfsm.Submit{}, true) }},
		{"rebuild", 2, s.rebuild},
		{"setting", 1, s.changeSetting},
		{"restart", 2, func() bool {
			return s.submit(raftfsm.Submit{Order: starling.OrderRestart}, &submission{kind: restartOrder})
		}},
		{"pause", 5, s.pause},
		{"election", 2, func() bool { s.elect(oneOf(s, s.regions...)); return true }},
	}
	if s.hasOutages {
		all = append(all, action{"outage", 4, s.beginOutage})
	}
	if len(s.hooks) > 0 {
		all = append(all, action{"hook failure", 3, s.breakHook})
	}
	if s.hasOverrides {
		all = append(all, action{"rollback", 4, s.rollBack}, action{"ignore metrics", 1, func() bool {
			return s.deploy(s.head, raftfsm.Submit{IgnoreMetrics: "maintenance"}, false)
		}})
	}
	return all
}

func (s *trial) commit(p *program) bool {
	p.number = len(s.programs) + 1
	s.programs[p.artifact()], s.head = p, p
	return s.deploy(p, raftfsm.Submit{}, s.rng.IntN(6) == 0)
}

func (s *trial) commitBug() bool {
	b := &bug{
		number:   len(s.programs) + 1,
		uptime:   oneOf[time.Duration](s, 0, 0, 0, 8, 30, 60, 100, 140) * time.Second,
		survives: oneOf[time.Duration](s, 0, 0, 6, 20) * time.Second,
	}
	return s.commit(&program{bugs: append(slices.Clone(s.head.bugs), b)})
}

// triggerBug triggers a bug of a release that a machine runs.
func (s *trial) triggerBug() bool {
	r := oneOf(s, s.supervisors...).running()
	if r.program == nil {
		return false
	}
	i := slices.IndexFunc(r.bugs, func(b *bug) bool { return !b.triggered })
	if i >= 0 {
		s.trigger(r.bugs[i])
	}
	return i >= 0
}

// deploy submits a commit that builds a program. Without a SHA, the commit is new.
func (s *trial) deploy(p *program, with raftfsm.Submit, slow bool) bool {
	if with.SHA == "" {
		with.SHA = fmt.Sprintf("%040x", len(s.submissions)+1)
	}
	sub := &submission{
		kind: newCommit, release: release{p, s.app.Deploy.Env[settingName]}, sha: with.SHA,
		approveAfter: oneOf[time.Duration](s, 0, 0, 5, 40, 150) * time.Second,
	}
	if !s.submit(with, sub) {
		s.fault("deployment refused", "%s", sub.release)
		return false
	}
	s.outputs[sub.id] = output{p.artifact(), buildTime}
	if slow {
		s.outputs[sub.id] = output{p.artifact(), oneOf[time.Duration](s, 2, 30, 70, 130) * time.Second}
	}
	return true
}

// earlier returns a submitted commit, usually the last one.
func (s *trial) earlier() *submission {
	commits := slices.DeleteFunc(slices.Clone(s.submissions), func(sub *submission) bool { return sub.kind != newCommit })
	return commits[max(0, len(commits)-oneOf(s, 1, 1, 1, 2, 3))]
}

func (s *trial) rebuild() bool {
	sub := s.earlier()
	return s.deploy(sub.release.program, raftfsm.Submit{SHA: sub.sha, NoReuse: s.rng.IntN(4) > 0}, true)
}

func (s *trial) changeSetting() bool {
	s.app.Deploy.Env = map[string]string{settingName: map[string]string{"a": "b", "b": "a"}[s.app.Deploy.Env[settingName]]}
	s.applyApp()
	sub := s.earlier()
	return s.deploy(sub.release.program, raftfsm.Submit{SHA: sub.sha}, false)
}

func (s *trial) applyApp() {
	s.app.Complete()
	s.must(s.propose(s.home(), raftfsm.TypeAppApply, raftfsm.AppApply{App: s.app}).Err)
}

// rollBack names a release, which may be a rejected one.
func (s *trial) rollBack() bool {
	releases := s.home().fsm.View().Releases(appName)
	if len(releases) < 2 {
		return false
	}
	to := oneOf(s, releases[1:]...).Generation.Sequence
	return s.submit(raftfsm.Submit{Rollback: true, RollbackTo: to, Stepwise: true, Preempt: true}, &submission{kind: manualRollback})
}

func (s *trial) pause() bool {
	sub := s.rollingOut()
	if sub == nil || sub.kind != newCommit || !s.command(raftfsm.TypePause, raftfsm.Pause{ID: sub.id, Paused: true}) {
		return false
	}
	sub.pausedUntil = s.now.Add(oneOf[time.Duration](s, 10, 100, 200) * time.Second)
	s.logf("  %s is paused until %s", sub.id, sub.pausedUntil.Format("04:05"))
	return true
}

// attend approves and resumes deployments when their time has come.
func (s *trial) attend() {
	for _, sub := range slices.Clone(s.open) {
		d, _ := s.home().fsm.View().Deployment(sub.id)
		switch {
		case !sub.pausedUntil.IsZero() && !s.now.Before(sub.pausedUntil):
			sub.pausedUntil = time.Time{}
			s.logf("  %s is resumed", sub.id)
			s.command(raftfsm.TypePause, raftfsm.Pause{ID: sub.id})
			s.observe()
		case d.Phase == starling.PhaseAwaitingApproval && s.now.Sub(d.PhaseAt) >= sub.approveAfter && s.command(raftfsm.TypeApprove, raftfsm.Approve{ID: sub.id}):
			s.reached["approval"]++
			s.observe()
		}
	}
}

func (s *trial) beginOutage() bool {
	if s.inOutage() {
		return false
	}
	s.outage = outage{s.now.Add(oneOf[time.Duration](s, 10, 60, 200) * time.Second), oneOf[time.Duration](s, 0, 0, 8) * time.Second}
	s.logf("  until %s, processes survive %s", s.outage.until.Format("04:05"), s.outage.survives)
	return true
}

func (s *trial) breakHook() bool {
	s.hookFailure = hookFailure{oneOf(s, s.hooks...), oneOf(s, true, false), s.now.Add(oneOf[time.Duration](s, 30, 120, 300) * time.Second)}
	s.logf("  %s until %s, only in rollbacks: %t", s.hookFailure.hook, s.hookFailure.until.Format("04:05"), s.hookFailure.onlyRollbacks)
	return true
}
