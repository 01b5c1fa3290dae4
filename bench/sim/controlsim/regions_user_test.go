package controlsim_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// regionAction is a command or an outage. do returns false if it does not apply now.
type regionAction struct {
	name   string
	weight int
	do     func(s *regionScenario, app string) bool
}

var regionActions = []regionAction{
	{"create", 12, (*regionScenario).create},
	{"create twice", 4, (*regionScenario).createTwice},
	{"deploy", 7, atHome((*regionScenario).deploy)},
	{"approve", 3, atHome((*regionScenario).approve)},
	{"cancel", 1, atHome((*regionScenario).cancel)},
	{"rollback", 6, atHome((*regionScenario).rollback)},
	{"stop", 2, atHome((*regionScenario).stop)},
	{"start", 6, atHome((*regionScenario).start)},
	{"delete", 2, atHome((*regionScenario).delete)},
	{"secret", 1, atHome((*regionScenario).setSecret)},
	{"move", 2, atHome((*regionScenario).move)},
	{"cordon", 1, (*regionScenario).cordon},
	{"machine", 2, (*regionScenario).toggleMachine},
	{"leave", 6, (*regionScenario).leave},
	{"take over", 4, (*regionScenario).takeOver},
	{"return", 3, (*regionScenario).comeBack},
	{"backup", 1, (*regionScenario).takeBackup},
	{"restore", 1, (*regionScenario).restore},
	{"refound", 1, (*regionScenario).refound},
	{"election", 1, func(s *regionScenario, _ string) bool { s.newLeader(s.reachable()); return true }},
}

// atHome sends a command through a random region, to the home that this region names.
func atHome(do func(s *regionScenario, home *region, name string, a *modelApp) bool) func(*regionScenario, string) bool {
	return func(s *regionScenario, name string) bool {
		a := s.apps[name]
		if !a.exists() || s.region(a.home).lost {
			return false
		}
		done := do(s, s.region(cmp.Or(s.reachable().fsm.View().HomeOf(name), a.home)), name, &a)
		s.apps[name] = a
		return done
	}
}

// reachable returns a random region that is not cut off.
func (s *regionScenario) reachable() *region {
	i := s.rng.IntN(len(s.regions))
	if s.regions[i].lost {
		i = (i + 1) % len(s.regions)
	}
	return s.regions[i]
}

func (s *regionScenario) next() int { s.serial++; return s.serial }

func (s *regionScenario) coin() bool { return s.rng.IntN(2) == 0 }

// command proposes what the model expects to be accepted.
func (s *regionScenario) command(r *region, t raftfsm.Type, payload any) {
	if !s.try(r, t, payload) {
		s.fault("command refused", "%s", t)
	}
	if s.replay != nil {
		s.replay.command(r.name, payload)
	}
}

func (s *regionScenario) applyApp(r *region, name string, a *modelApp, approval bool) {
	app := starling.App{Name: name, ID: fmt.Sprintf("a-%04d", a.serial), Labels: map[string]string{"team": a.team}}
	app.Deploy = starling.DeploySpec{Run: []string{"./app"}, Secrets: []string{secretName}, Deadline: starling.Duration(time.Hour)}
	app.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, AutoRevert: true, Approval: approval}
	if a.withoutID {
		app.ID = ""
	}
	if a.hooks {
		app.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"./migrate"}, Post: []string{"./notify"}}
	}
	s.command(r, raftfsm.TypeAppApply, raftfsm.AppApply{App: app})
}

func (s *regionScenario) newApp(r *region, name string) modelApp {
	a := modelApp{serial: s.next(), team: teams[s.rng.IntN(len(teams))], home: r.name, hooks: s.coin(), moves: s.apps[name].moves}
	a.withoutID = s.upgraded && len(s.named[name]) == 0
	s.logf("  app %d of team %s in %s, hooks: %t", a.serial, a.team, a.home, a.hooks)
	s.teamOf[a.serial], s.named[name] = a.team, append(slices.Clip(s.named[name]), a.serial)
	s.applyApp(r, name, &a, false)
	s.creations = append(s.creations, creation{r, name, a.serial, r.fsm.View().Clock()})
	s.setSecret(r, name, &a)
	return a
}

// create also creates a deleted app again, which only its home can do.
func (s *regionScenario) create(name string) bool {
	r := s.region(cmp.Or(s.apps[name].home, s.reachable().name))
	if s.apps[name].exists() || r.lost {
		return false
	}
	a := s.newApp(r, name)
	if s.rng.IntN(4) > 0 {
		s.deploy(r, name, &a)
	}
	s.apps[name] = a
	return true
}

// createTwice uses a new name in two regions before either hears of the other. The earlier app must win.
func (s *regionScenario) createTwice(name string) bool {
	first, second := s.reachable(), s.reachable()
	if s.upgraded || s.apps[name].serial != 0 || first == second {
		return false
	}
	winner, loser := s.newApp(first, name), s.newApp(second, name)
	if s.coin() {
		s.deploy(first, name, &winner)
	}
	if s.coin() {
		s.deploy(second, name, &loser)
	}
	s.apps[name] = winner
	return true
}

func (s *regionScenario) setSecret(home *region, name string, a *modelApp) bool {
	a.secret = s.next()
	s.command(home, raftfsm.TypeSecretSet, raftfsm.SecretSet{App: name, Name: secretName, Sealed: fmt.Append(nil, a.secret)})
	return true
}

func (s *regionScenario) submit(home *region, name string, a *modelApp, sub raftfsm.Submit) string {
	sub.ID, sub.App, sub.Regions = fmt.Sprint("d-", s.next()), name, home.fsm.View().KnownRegions()
	s.command(home, raftfsm.TypeSubmit, sub)
	a.open, s.submitted[sub.ID] = nil, a.serial
	return sub.ID
}

func (s *regionScenario) deploy(home *region, name string, a *modelApp) bool {
	if a.open != nil {
		return false
	}
	r := &modelRequest{release: modelRelease{a.serial, s.next(), a.secret}, needsApproval: s.rng.IntN(3) == 0}
	if a.running() && a.wanted().secret != a.secret { // only the secret changes
		r.release.build = a.wanted().build
	}
	digest := artifactOf(fmt.Sprint(r.release.build))
	s.builds[digest] = r.release
	s.applyApp(home, name, a, r.needsApproval)
	s.command(home, raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: digest, App: []string{name, ""}[r.release.build%2], Bytes: 1, Files: 1, Chunks: 1}})
	r.id = s.submit(home, name, a, raftfsm.Submit{Artifact: digest})
	s.logf("  %+v", *r)
	a.open = r
	return true
}

func (s *regionScenario) approve(home *region, _ string, a *modelApp) bool {
	if a.open == nil || !a.open.needsApproval || s.blocked() {
		return false
	}
	s.command(home, raftfsm.TypeApprove, raftfsm.Approve{ID: a.open.id})
	a.open = &modelRequest{id: a.open.id, release: a.open.release}
	return true
}

func (s *regionScenario) cancel(home *region, _ string, a *modelApp) bool {
	if a.open == nil {
		return false
	}
	s.command(home, raftfsm.TypeFinish, raftfsm.Finish{ID: a.open.id, Phase: starling.PhaseCancelled, Reason: "cancelled"})
	a.open = nil
	return true
}

// incident submits a command that must succeed at once, whatever is open or unreachable.
func (s *regionScenario) incident(home *region, name string, a *modelApp, sub raftfsm.Submit) bool {
	s.mustSucceed[s.submit(home, name, a, sub)] = home
	return true
}

func (s *regionScenario) rollback(home *region, name string, a *modelApp) bool {
	if len(a.history) < 2 {
		return false
	}
	a.history, a.stopped = a.history[:len(a.history)-1], false
	for _, r := range s.regions { // a rollback runs the hooks again
		if !home.lost || r == home {
			delete(s.hooksRun, hookRun{r.name, a.wanted().build, true})
		}
	}
	return s.incident(home, name, a, raftfsm.Submit{Rollback: true, Stepwise: true, Preempt: true})
}

func (s *regionScenario) stop(home *region, name string, a *modelApp) bool {
	if !a.running() {
		return false
	}
	a.stopped = true
	return s.incident(home, name, a, raftfsm.Submit{Order: starling.OrderStop, StopNow: a.open != nil})
}

func (s *regionScenario) start(home *region, name string, a *modelApp) bool {
	if !a.stopped || a.open != nil {
		return false
	}
	a.stopped = false
	return s.incident(home, name, a, raftfsm.Submit{Order: starling.OrderStart})
}

func (s *regionScenario) delete(home *region, name string, a *modelApp) bool {
	wipe := s.coin()
	s.logf("  with data: %t", wipe)
	for _, serial := range s.named[name] { // an app owns the data that it inherited
		s.wiped[serial] = s.wiped[serial] || wipe
	}
	if wipe {
		clear(s.unknownApps)
	}
	a.deleted = true
	return s.incident(home, name, a, raftfsm.Submit{Order: starling.OrderDelete, Force: true, Wipe: wipe})
}

func (s *regionScenario) move(home *region, name string, a *modelApp) bool {
	to := s.reachable()
	if to == home || a.open != nil || s.blocked() {
		return false
	}
	s.logf("  to %s", to.name)
	s.command(home, raftfsm.TypeAppLeave, raftfsm.AppLeave{App: name, To: to.name})
	s.step(busyStep)
	if moving, ok := to.fsm.View().App(name); ok {
		s.command(to, raftfsm.TypeAppArrive, raftfsm.AppArrive{App: name, Epoch: moving.Upkeep.Move.Epoch})
	}
	a.home, a.moves = to.name, a.moves+1
	return true
}

// cordon cordons or uncordons a machine. The first machine of each region always stays in service.
func (s *regionScenario) cordon(string) bool {
	m := s.reachable().machines[1]
	change := raftfsm.MachineStanding{Name: m.Name, Standing: starling.StandingDraining, Cordon: true}
	if m.record.Cordoned {
		change.Standing, change.Cordon = starling.StandingActive, false
	}
	s.logf("  %s cordoned: %t", m.Name, change.Cordon)
	s.command(m.region, raftfsm.TypeMachineStanding, change)
	return true
}

func (s *regionScenario) toggleMachine(string) bool {
	m := s.reachable().machines[1]
	m.Alive = !m.Alive
	s.logf("  %s alive: %t", m.Name, m.Alive)
	return true
}

// blocked reports whether ordinary deployments wait for a region.
func (s *regionScenario) blocked() bool { return s.away != nil && !s.takenOver }

// holds reports whether the region that is away holds an app's deployments. It does not if the app has never had machines there.
func (s *regionScenario) holds(name string) bool {
	if !s.blocked() {
		return false
	}
	rel, released := s.region(s.apps[name].home).fsm.View().Release(name)
	return s.apps[name].home == s.away.name || released && !slices.Contains(rel.EmptyRegions, s.away.name)
}

func (s *regionScenario) leave(string) bool {
	if s.away != nil {
		return false
	}
	s.away = s.reachable()
	s.away.lost = true
	s.beginPartition()
	s.logf("  %s", s.away.name)
	s.pass(15 * time.Second)
	return true
}

// takeOver sometimes lets the lost region accept a change that the takeover then overrules.
func (s *regionScenario) takeOver(name string) bool {
	if !s.blocked() {
		return false
	}
	if a := s.partition.apps[name]; a.exists() && a.home == s.away.name && s.coin() && !s.suspends {
		s.setSecret(s.away, name, &a)
		s.deploy(s.away, name, &a)
		s.partition.apps[name] = a
	}
	to := s.reachable()
	s.logf("  by %s", to.name)
	s.command(to, raftfsm.TypeConvergenceEnable, raftfsm.ConvergenceEnable{})
	s.command(to, raftfsm.TypeTakeover, raftfsm.Takeover{From: s.away.name, Epoch: to.fsm.View().NextEpoch(s.away.name)})
	for name, a := range s.apps {
		if a.home == s.away.name {
			a.home, a.moves = to.name, a.moves+1
			s.apps[name] = a
		}
	}
	s.takenOver = true
	return true
}

func (s *regionScenario) comeBack(string) bool {
	if s.away == nil {
		return false
	}
	s.endPartition()
	s.away.lost, s.away, s.takenOver, s.returnedAt = false, nil, false, s.now
	return true
}

func (s *regionScenario) takeBackup(string) bool {
	s.backup, s.backupApps = s.reachable().fsm.View(), maps.Clone(s.apps)
	if s.logf("  of %s", s.backup.Region()); s.replay != nil {
		s.replay.takeBackup()
	}
	return true
}

func (s *regionScenario) restore(string) bool {
	r := s.region(s.backup.Region())
	if r.lost {
		return false
	}
	v, err := r.fsm.View().Restored(bytes.NewReader(s.snapshot(s.backup)), s.now, "user")
	s.must(err)
	if s.restoreTo(r, v); s.replay != nil {
		s.replay.restore()
	}
	return true
}

// refound restores a region onto new servers, which know only the backup and the other regions' copies. It is
// limited to apps that the backup lacks or has running. Half of the time, the servers first run empty.
func (s *regionScenario) refound(string) bool {
	r := s.region(s.backup.Region())
	for _, name := range appNames {
		a, then := s.apps[name], s.backupApps[name]
		if s.away != nil || a.home == r.name && then.home == r.name && (then.serial != a.serial && a.deleted || then.serial == a.serial && !then.running()) {
			return false
		}
	}
	backup, err := raftfsm.ReadBackup(bytes.NewReader(s.snapshot(s.backup)), r.name)
	s.must(err)
	if s.coin() && !slices.ContainsFunc(appNames, func(name string) bool { return s.apps[name].open != nil }) {
		s.logf("  with a feed")
		backup, err = backup.ApplyFeed(r.fsm.View().FeedGoals(), nil, nil)
		s.must(err)
	}
	seen := r.fsm.View().Index()
	if s.coin() {
		s.runEmpty(r)
	}
	v, _, err := backup.Refound(s.now, "user", seen)
	s.must(err)
	s.restoreTo(r, v)
	return true
}

// runEmpty lets servers without any state talk to the other regions. They must not act on what they lack.
func (s *regionScenario) runEmpty(r *region) {
	r.fsm = raftfsm.New(r.name)
	s.newLeader(r)
	for _, other := range s.regions {
		if other != r {
			s.pull(other, r)
		}
	}
	if changes := r.fsm.View().ChangedSince(r.name, 0); len(changes.Apps)+len(changes.Goals) > 0 {
		s.fault("empty servers change apps", "%+v", changes.Apps)
	}
}

func (s *regionScenario) restoreTo(r *region, v raftfsm.View) {
	s.install(r, v)
	s.restored = true
	for name, a := range s.apps {
		if a.home != r.name {
			continue
		}
		if s.apps[name] = a.restored(s.backupApps[name]); a.deleted && s.apps[name].exists() {
			for _, serial := range s.named[name] { // the deletion is undone
				delete(s.wiped, serial)
			}
		}
		s.restoredApps[a.serial] = true
		if team := s.apps[name].team; team != a.team {
			s.teamOf[a.serial], s.twoTeams[a.serial] = team, true
		}
	}
	s.pass(15 * time.Second)
}
