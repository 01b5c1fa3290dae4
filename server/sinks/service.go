package sinks

import (
	"context"
	"log/slog"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/notify"
	"github.com/starlingdeploy/starling/server/seal"
)

// Config is what a Service needs of its server. All fields are required.
type Config struct {
	Region string
	FSM    *raftfsm.FSM
	Sealer *seal.Sealer
	Poster *notify.Poster

	// Propose commits one command of a user at the leader.
	Propose func(ctx context.Context, actor string, t raftfsm.Type, payload any) (raftfsm.Result, error)
	// Commit appends commands that the leader itself has made to the log.
	Commit func(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error)
	// Deployment finds a deployment in the state or its archive.
	Deployment func(v raftfsm.View, id string) (*starling.Deployment, bool)
	// Term returns the current term, or nil if this server does not lead.
	Term func() *Term

	Logger *slog.Logger
	Now    func() time.Time
}

// Pace holds the intervals of delivery.
type Pace struct {
	RetryMin, RetryMax time.Duration
	GiveUp             time.Duration // after the event
	Keep               time.Duration // between two log entries that record the sinks' progress
	Look               time.Duration // between two checks for new events
}

// Service manages a region's notification sinks. It implements httpapi.Sinks.
type Service struct {
	Pace Pace // must not change while a term runs
	cfg  Config
}

// New returns a service with the default pace.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, Pace: Pace{RetryMin: time.Second, RetryMax: 5 * time.Minute, GiveUp: 24 * time.Hour, Keep: 5 * time.Second, Look: 250 * time.Millisecond}}
}

// Term delivers notifications during one term of this server as leader.
type Term struct {
	s       *Service
	actor   string
	now     func() time.Time
	tellers tellers
}

// NewTerm returns a term that delivers nothing until Run. actor names the leader in the log, and now is its clock.
func (s *Service) NewTerm(actor string, now func() time.Time) *Term {
	return &Term{s: s, actor: actor, now: now, tellers: tellers{all: map[string]*teller{}}}
}
