package controlsim_test

import (
	"maps"
	"slices"
	"time"
)

// partitionActions adds commands at a region that is cut off. They count once it returns, unless it was taken over.
var partitionActions = append(slices.Clip(regionActions),
	regionAction{"cut off: rollback", 20, whileCutOff((*regionScenario).rollback)},
	regionAction{"cut off: stop", 3, whileCutOff((*regionScenario).stop)},
	regionAction{"cut off: start", 20, whileCutOff((*regionScenario).start)},
	regionAction{"cut off: secret", 2, whileCutOff((*regionScenario).setSecret)},
	regionAction{"cut off: deploy", 4, whileCutOff((*regionScenario).deploy)},
	regionAction{"cut off: other team", 5, whileCutOff((*regionScenario).changeTeam)},
	regionAction{"cut off: delete", 2, whileCutOff((*regionScenario).delete)},
	regionAction{"cut off: create again", 4, whileCutOff((*regionScenario).createAgain)},
)

// partition is what the users of a region that is cut off have asked for.
type partition struct {
	before, apps map[string]modelApp
	wiped        map[int]bool
	named        map[string][]int
}

func (s *regionScenario) beginPartition() {
	s.partition = partition{maps.Clone(s.apps), maps.Clone(s.apps), map[int]bool{}, maps.Clone(s.named)}
}

func whileCutOff(do func(s *regionScenario, home *region, name string, a *modelApp) bool) func(*regionScenario, string) bool {
	return func(s *regionScenario, name string) bool {
		a := s.partition.apps[name]
		if s.away == nil || !a.exists() || a.home != s.away.name {
			return false
		}
		named, wiped, mustSucceed := s.named, s.wiped, s.mustSucceed
		s.named, s.wiped, s.mustSucceed = s.partition.named, s.partition.wiped, map[string]*region{}
		done := do(s, s.away, name, &a)
		s.named, s.wiped, s.mustSucceed, s.partition.apps[name] = named, wiped, mustSucceed, a
		if done {
			s.pass(time.Minute)
		}
		return done
	}
}

// changeTeam gives the app to the other team, which then deploys it.
func (s *regionScenario) changeTeam(home *region, name string, a *modelApp) bool {
	if a.open != nil || a.team != s.teamOf[a.serial] {
		return false
	}
	a.team = teams[1-slices.Index(teams, a.team)]
	s.deploy(home, name, a)
	s.deployedBy[a.open.id] = a.team
	return true
}

func (s *regionScenario) createAgain(home *region, name string, a *modelApp) bool {
	s.delete(home, name, a)
	s.pass(time.Minute)
	*a = s.newApp(home, name)
	return s.deploy(home, name, a)
}

// endPartition applies what the returning region has accepted. After a takeover, only a change of team remains.
func (s *regionScenario) endPartition() {
	for _, name := range slices.Sorted(maps.Keys(s.partition.apps)) {
		before, theirs, ours := s.partition.before[name], s.partition.apps[name], s.apps[name]
		if theirs.home != s.away.name {
			continue
		}
		switch {
		case !s.takenOver:
			ours, s.named[name] = theirs, s.partition.named[name]
		case theirs.serial != before.serial && theirs.exists():
			for _, app := range s.partition.named[name] {
				s.inherited[app] = true
			}
			s.unknownApps[theirs.serial] = !slices.ContainsFunc(s.named[name], func(app int) bool { return app > theirs.serial && s.wiped[app] })
		case theirs.serial == ours.serial && theirs.exists() && ours.exists():
			ours.team = theirs.team
		}
		if s.takenOver && theirs.lastBuild() != before.lastBuild() && theirs.lastBuild() != ours.lastBuild() {
			delete(s.hooksRun, hookRun{s.away.name, ours.lastBuild(), false}) // the region has left that release
			delete(s.hooksRun, hookRun{s.away.name, ours.lastBuild(), true})
		}
		s.apps[name], s.teamOf[ours.serial] = ours, ours.team
	}
	for serial, wiped := range s.partition.wiped {
		s.wiped[serial] = s.wiped[serial] || wiped && !s.takenOver
	}
	for id, team := range s.deployedBy {
		s.twoTeams[s.submitted[id]] = s.twoTeams[s.submitted[id]] || team != s.teamOf[s.submitted[id]]
	}
	s.partition = partition{}
}

// changes counts an app's changes of team.
func (s *regionScenario) changes(app int) (n int) {
	for id := range s.deployedBy {
		if s.submitted[id] == app {
			n++
		}
	}
	return n
}

// checkWipe runs whenever a machine deletes the data of some apps.
func (s *regionScenario) checkWipe(m *machine, apps []int) {
	if slices.ContainsFunc(apps, func(app int) bool { return s.unknownApps[app] }) {
		s.fault("deletion erases a later app's data", "%s loses that of %v", m.Name, apps)
	}
}
