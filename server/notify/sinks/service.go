package sinks

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Pace holds the intervals of delivery.
type Pace struct {
	RetryMin, RetryMax time.Duration
	GiveUp             time.Duration // after the event
	Keep               time.Duration // between two log entries that record the sinks' progress
	Look               time.Duration // between two checks for new events
}

// Service manages a region's notification sinks. It implements httpapi.Sinks.
type Service struct {
	Pace    Pace // must not change while a term runs
	replica *replica.Replica
}

// New returns a service with the default pace.
func New(r *replica.Replica) *Service {
	return &Service{replica: r, Pace: Pace{RetryMin: time.Second, RetryMax: 5 * time.Minute, GiveUp: 24 * time.Hour, Keep: 5 * time.Second, Look: 250 * time.Millisecond}}
}

// Term delivers notifications during one term of this server as leader.
type Term struct {
	s       *Service
	actor   string
	now     func() time.Time
	tellers tellers
}

// Lead delivers notifications.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return s.termOf(t).Run(ctx)
}

func (s *Service) termOf(t *replica.Term) *Term {
	return replica.Local(t, func() *Term {
		return &Term{s: s, actor: t.Actor(), now: t.Now, tellers: tellers{all: map[string]*teller{}}}
	})
}

// leaderTerm returns nil if this server does not lead.
func (s *Service) leaderTerm() *Term {
	if t := s.replica.LeaderTerm(); t != nil {
		return s.termOf(t)
	}
	return nil
}
