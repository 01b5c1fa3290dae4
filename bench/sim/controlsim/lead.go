package controlsim

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/sim/planemodel"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

func (s *server) beginReign() {
	s.term, s.since, s.started = s.raft.term, s.wall(), s.w.Now
	began := s.since
	if s.w.conf.Break == NoGrace {
		began = began.Add(-time.Hour)
	}
	state := control.NewLeaderState(control.LeaderConfig{Region: s.region.name, Regions: s.region.others(), Replicas: 2, CellMax: s.w.plan.cellMax,
		TakeoverAfter: s.w.plan.takeoverAfter, Term: fmt.Sprintf("%s/%d/%d", s.name, s.term, s.life)}, began)
	s.leaderState, s.version = planemodel.NewLeader(&s.w.World, s, state, planemodel.Pace{Rest: 20 * time.Millisecond, Every: time.Second}), 0
	if s.w.conf.Break == SlackDeadline {
		s.leaderState.Lag = time.Minute
	}
	s.w.tell("%s leads term %d", s.name, s.term)
	s.w.stats.Terms++
	if s.springs(trapElected, true) {
		return
	}
	s.leaderState.Look()
	s.federate(s.life, s.term)
	if s.w.plan.takeoverAfter > 0 {
		c := &campaign{s: s, life: s.life, term: s.term}
		c.watch()
	}
}

// View implements planemodel.Server.
func (s *server) View() raftfsm.View { return s.fsm.View() }

// Turn implements planemodel.Server. The leader first hears what gossip knows.
func (s *server) Turn(f func()) {
	s.run(s.life, func() {
		if s.leaderState != nil && s.version != s.region.version {
			s.version = s.region.version
			s.leaderState.SetMembers(s.region.members())
		}
		f()
	})
}
