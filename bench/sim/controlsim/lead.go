package controlsim

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

func (s *server) beginReign() {
	s.term, s.since, s.started = s.raft.term, s.wall(), s.w.Now
	began := s.since
	if s.w.conf.Break == NoGrace {
		began = began.Add(-time.Hour)
	}
	s.leaderState = control.NewLeaderState(control.LeaderConfig{Region: s.region.name, Regions: s.region.others(), Replicas: 2, CellMax: s.w.plan.cellMax,
		TakeoverAfter: s.w.plan.takeoverAfter, Term: fmt.Sprintf("%s/%d/%d", s.name, s.term, s.life)}, began)
	s.leaseQueue = control.NewLeaseQueue()
	s.version, s.asking, s.looking = 0, false, false
	s.lastLook = s.w.Now
	s.w.tell("%s leads term %d", s.name, s.term)
	s.w.stats.Terms++
	if s.springs(trapElected, true) {
		return
	}
	s.look(0)
	s.federate(s.life, s.term)
	if s.w.plan.takeoverAfter > 0 {
		c := &campaign{s: s, life: s.life, term: s.term}
		c.watch()
	}
}

// look schedules a look at the state, after a rest.
func (s *server) look(rest time.Duration) {
	if s.looking {
		return
	}
	s.looking = true
	life, term := s.life, s.term
	s.w.At(max(s.w.Now+rest, s.lastLook+lookRest), func() {
		s.looking = false
		s.run(life, func() {
			if s.leaderState != nil && s.term == term {
				s.decide()
			}
		})
	})
}

// decide is one round of the decide loop.
func (s *server) decide() {
	if s.asking {
		return // a look follows when they are settled
	}
	s.lastLook = s.w.Now
	if s.version != s.region.version {
		s.version = s.region.version
		s.leaderState.SetMembers(s.region.members())
	}
	now := s.clock()
	if s.w.conf.Break == SlackDeadline {
		now = now.Add(-time.Minute)
	}
	v := s.fsm.View()
	cmds, err := s.leaderState.Commands(s.leaderState.Decide(v, now), now, "server:"+s.name)
	if err != nil {
		s.w.fail("%s: %v", s.name, err)
		return
	}
	if len(v.Active()) > 0 {
		life, term := s.life, s.term
		s.w.After(lookEvery, func() {
			if s.life == life && s.leaderState != nil && s.term == term && s.w.Now-s.lastLook >= lookEvery {
				s.look(0)
			}
		})
	}
	if len(cmds) == 0 {
		return
	}
	reign := s.leaderState
	s.asking = true
	s.propose(cmds[:min(len(cmds), raftfsm.MaxEntryCommands)], func(results []raftfsm.Result, err error) {
		for i := range results {
			if results[i].Err != nil {
				reign.Refused(cmds[i], now)
			}
		}
		if s.leaderState == reign {
			s.asking = false
			s.look(lookRest)
		}
	})
}
