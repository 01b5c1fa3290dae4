package controlsim_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// request is a deployment, rollback or stop, as its submitter sees it.
type request struct {
	id, kind string
	version  version
	outcome  func(intent) intent
	at       time.Time

	phase starling.Phase
	wave  int

	approved, paused bool
	frozenUntil      time.Time
	ended            string    // the command that should have ended it
	mayFail          bool      // its release or its hook is broken
	blockedSince     time.Time // when the current loss of a region began to concern it
	delayed          bool      // by the user or by an outage, so it may miss its deadline
}

// appState is the part of the model that a backup holds.
type appState struct {
	app         starling.App
	secret      int
	frozenUntil time.Time
	intent      intent     // as of the last request that succeeded
	leftover    []*request // rollouts that have failed since then without a revert
}

// stopped reports whether the last thing that machines were told is to run nothing.
func (a *appState) stopped() bool {
	if n := len(a.leftover); n > 0 {
		return a.leftover[n-1].kind == "stop"
	}
	return a.intent.stopped
}

type action struct {
	name   string
	weight int
	do     func() bool // false: not applicable, or refused
}

func (s *scenario) actions() []action {
	return []action{
		{"deploy", 3, func() bool { return s.deploy([]defect{0, 0, crashes, servesErrors}[s.rng.IntN(4)]) }},
		{"rollback", 6, s.rollback},
		{"stop", 2, s.stop},
		{"cancel", 2, s.onOpen(func(r *request) bool { return s.finish(r, "cancel", starling.PhaseCancelled) })},
		{"abort", 2, s.onOpen(func(r *request) bool { return s.finish(r, "abort", starling.PhaseFailed) })},
		{"pause", 2, s.onOpen(s.togglePause)},
		{"approve", 2, s.onOpen(s.approve)},
		{"promote", 3, s.onOpen(s.promote)},
		{"freeze", 1, s.freeze},
		{"secret", 2, func() bool { s.changeSecret(); return s.rng.IntN(2) == 0 || s.redeploy() }},
		{"backup", 1, s.takeBackup},
		{"restore", 1, s.restore},
		{"region", 3, s.toggleRegion},
		{"machine", 3, s.toggleMachine},
		{"election", 1, func() bool { s.elect(pick(s, s.regions...)); return true }},
	}
}

func (s *scenario) onOpen(do func(*request) bool) func() bool {
	return func() bool { return len(s.open) > 0 && do(pick(s, s.open...)) }
}

// command proposes for the user and returns the deployment, or nil after a conflict.
func (s *scenario) command(t raftfsm.Type, payload any) *starling.Deployment {
	res := s.propose(s.home(), t, payload)
	if errors.Is(res.Err, starling.ErrConflict) {
		s.logf("  refused: %v", res.Err)
		return nil
	}
	s.must(res.Err)
	return res.Deployment
}

// submit fills in a submission as a server does.
func (s *scenario) submit(sub raftfsm.Submit, r *request) *starling.Deployment {
	s.serial++
	sub.ID, sub.App = fmt.Sprintf("d-%d-%d", s.seed, s.serial), appName
	sub.Supersede = sub.Order == "" && s.app.Deploy.Strategy.Queue == starling.QueueLatest
	sub.ExactWaves = len(s.app.Deploy.Strategy.Waves) > 1
	for _, region := range s.regions {
		sub.Regions = append(sub.Regions, region.name)
	}
	d := s.command(raftfsm.TypeSubmit, sub)
	if d == nil {
		return nil
	}
	for _, o := range s.open {
		if r.kind == "rollback" || o.phase == starling.PhaseQueued && (r.kind == "stop" || sub.Supersede && o.kind == "deploy") {
			o.ended = r.kind
		}
	}
	r.id, r.phase, r.at, r.blockedSince = d.ID, starling.PhaseQueued, s.now, s.now
	r.delayed = len(s.open) > 0 && r.kind != "rollback"
	s.open = append(s.open, r)
	s.logf("  %s: %s to %s", d.ID, r.kind, r.version)
	return d
}

func (s *scenario) deploy(d defect) bool { return s.deployCommit(commit{s.serial + 1, d}) }

// redeploy rolls out the running commit with the newest secret.
func (s *scenario) redeploy() bool {
	running := s.intent.current()
	return running != version{} && s.deployCommit(running.commit)
}

func (s *scenario) deployCommit(c commit) bool {
	s.commits[artifactOf(c.sha())] = c
	v := version{c, s.secret}
	r := &request{kind: "deploy", version: v, mayFail: c.defect != 0, frozenUntil: s.frozenUntil, outcome: func(i intent) intent { return i.deploy(v) }}
	if s.submit(raftfsm.Submit{SHA: c.sha()}, r) == nil {
		s.fault("deployment refused", "%s", v)
	}
	return true
}

func (s *scenario) rollback() bool {
	choices, situation := s.rollbackChoices(), s.situation()
	r := &request{kind: "rollback", version: choices[0].current()}
	migrated, skipHooks := s.rng.IntN(4) == 0, s.rng.IntN(2) == 0
	r.mayFail = migrated && !skipHooks
	d := s.submit(raftfsm.Submit{Rollback: true, Stepwise: true, Preempt: true, SkipHooks: skipHooks}, r)
	var got version
	if d != nil {
		got = s.versionOf(d.Artifact, &d.Spec.Deploy)
		if migrated {
			s.migrated = d.ID
		}
	}
	i := slices.IndexFunc(choices, func(c intent) bool { return c.current() == got })
	if i < 0 {
		s.fault("wrong rollback target "+situation, "got %s, want %s", got, r.version)
	}
	want := choices[max(i, 0)]
	r.version, r.outcome = want.current(), func(intent) intent { return want }
	s.observe()
	if d != nil && i >= 0 {
		s.expectSwitch("rollback "+situation, r.version)
	}
	return d != nil
}

// rollbackChoices returns what a rollback may mean now. There are two answers where it depends on whether machines
// have already followed the last rollout, which a server cannot know.
func (s *scenario) rollbackChoices() []intent {
	var last *request
	for _, r := range slices.Concat(s.leftover, s.open) {
		if r.phase == starling.PhaseRollingOut || slices.Contains(s.leftover, r) {
			last = r
		}
	}
	if last == nil || last.kind == "stop" || last.kind == "deploy" && last.version == s.intent.current() {
		return []intent{s.intent.rollback()}
	}
	reached := last.outcome(s.intent)
	switched := s.count(func(m *machine) bool { return m.reachable() && m.runs == last.version })
	switch {
	case last.kind == "rollback" && last.phase == starling.PhaseFailed && switched < s.count((*machine).reachable):
		return []intent{reached} // a retry
	case last.kind == "rollback":
		return []intent{reached.rollback(), reached}
	case switched > 0:
		return []intent{reached.rollback()}
	}
	return []intent{reached.rollback(), s.intent.rollback()}
}

func (s *scenario) stop() bool {
	idle, situation, atOnce := len(s.open) == 0, s.situation(), s.rng.IntN(3) > 0
	if s.submit(raftfsm.Submit{Order: starling.OrderStop, AtOnce: atOnce}, &request{kind: "stop", outcome: intent.stop}) == nil {
		if !s.intent.stopped && len(s.leftover) == 0 && idle {
			s.fault("stop refused", "the app runs %s", s.intent.current())
		}
		return false
	}
	s.observe()
	if idle && atOnce {
		s.expectSwitch("stop "+situation, version{})
	}
	return true
}

func (s *scenario) finish(r *request, name string, phase starling.Phase) bool {
	r.ended = name
	return s.command(raftfsm.TypeFinish, raftfsm.Finish{ID: r.id, Phase: phase, Reason: name}) != nil
}

func (s *scenario) togglePause(r *request) bool {
	if s.command(raftfsm.TypePause, raftfsm.Pause{ID: r.id, Paused: !r.paused}) == nil {
		return false
	}
	r.paused = !r.paused
	s.logf("  %s paused: %t", r.id, r.paused)
	if r.kind != "deploy" {
		s.urgent = nil
	}
	return true
}

// frozen is the check that a server makes before it proposes an approval or a promotion.
func (s *scenario) frozen(r *request) bool {
	v := s.home().fsm.View()
	d, _ := v.Deployment(r.id)
	return s.home().leader.Frozen(v, d, s.now) != ""
}

func (s *scenario) approve(r *request) bool {
	if s.frozen(r) || s.command(raftfsm.TypeApprove, raftfsm.Approve{ID: r.id}) == nil {
		return false
	}
	r.approved = true
	return true
}

func (s *scenario) promote(r *request) bool {
	if s.frozen(r) {
		return false
	}
	d := s.command(raftfsm.TypePromote, raftfsm.Promote{ID: r.id, From: r.wave, All: s.rng.IntN(2) == 0})
	if d != nil {
		s.checkMayProceed(r)
		r.wave = d.Wave
	}
	return d != nil
}

// freeze holds the deployments that are submitted from now on.
func (s *scenario) freeze() bool {
	s.frozenUntil = s.now.Add(20 * time.Second).Truncate(time.Second)
	s.app.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "incident", From: s.now.Format(time.RFC3339), Until: s.frozenUntil.Format(time.RFC3339)}}
	s.applyApp()
	return true
}

func (s *scenario) applyApp() {
	s.must(s.propose(s.home(), raftfsm.TypeAppApply, raftfsm.AppApply{App: s.app}).Err)
}

func (s *scenario) changeSecret() {
	s.secret = len(s.secrets) + 1
	res := s.propose(s.home(), raftfsm.TypeSecretSet, raftfsm.SecretSet{App: appName, Name: secretName, Sealed: fmt.Append(nil, s.secret)})
	s.must(res.Err)
	s.secrets[res.Secret.Version] = s.secret
}

// afterRestore returns the state once a restore has failed the open requests. It reverts none to a stopped app.
func (s *scenario) afterRestore() appState {
	a := s.appState
	a.leftover = slices.Clone(a.leftover)
	for _, r := range s.open {
		if r.phase == starling.PhaseRollingOut && (!s.app.Deploy.Strategy.AutoRevert || a.intent.stopped) {
			a.leftover = append(a.leftover, r)
		} else if r.hasGoal() {
			a.leftover = nil
		}
	}
	return a
}

func (s *scenario) takeBackup() bool {
	s.backup, s.backupState = s.snapshot(s.home().fsm.View()), s.afterRestore()
	return true
}

// restore returns to the backup, unless that would stop the app.
func (s *scenario) restore() bool {
	s.restoreHome(s.backup)
	running := !s.stopped()
	if i := slices.IndexFunc(s.open, (*request).hasGoal); i >= 0 {
		running = !s.intent.stopped || s.open[i].kind != "stop"
	}
	if s.appState = s.afterRestore(); !running || !s.backupState.stopped() {
		s.appState = s.backupState
	}
	s.open, s.builds.open, s.urgent, s.migrated = nil, nil, nil, ""
	s.keepRunning()
	return true
}

func (s *scenario) toggleRegion() bool {
	if len(s.regions) == 1 {
		return false
	}
	r := pick(s, s.regions[1:]...)
	r.lost = !r.lost
	s.logf("  %s lost: %t", r.name, r.lost)
	return true
}

// toggleMachine kills or restarts a machine, preferably one that is switching. Each region keeps one alive.
func (s *scenario) toggleMachine() bool {
	m := pick(s, s.machines...)
	if i := slices.IndexFunc(s.machines, func(m *machine) bool { return m.Alive && m.switchingTo != nil }); i >= 0 {
		m = s.machines[i]
	}
	if s.count(func(o *machine) bool { return o != m && o.Alive && o.region == m.region }) == 0 {
		return false
	}
	m.Alive = !m.Alive
	s.logf("  %s alive: %t", m.Name, m.Alive)
	return true
}
