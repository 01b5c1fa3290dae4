package appio

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/route"
)

// Config is what a Service needs of its server.
type Config struct {
	Region, Name string
	FSM          *raftfsm.FSM
	Router       *route.Router
	ToApps       *http.Transport // to machines, and to servers of other regions that pass on to theirs; nil: they cannot be asked
	ToCells      *http.Transport // to the relays of cells; nil: likewise

	// Propose commits one command at the leader.
	Propose func(ctx context.Context, actor string, t raftfsm.Type, payload any) (raftfsm.Result, error)
	// Term returns the current term, or nil if this server does not lead.
	Term func() *Term
	// LiveRegions lists the regions that are not lost, this one included, by name.
	LiveRegions func(raftfsm.View) []string
	// Machine looks up a machine of this region.
	Machine func(ctx context.Context, name string) (starling.Node, error)
	// Secrets returns the values of secrets, which are masked in output.
	Secrets func(ctx context.Context, want *rpc.SecretVersions) (rpc.SecretValues, error)

	Logger *slog.Logger
	Now    func() time.Time
}

// Service reaches apps on their machines, in all regions. It implements httpapi.AppIO.
type Service struct {
	cfg  Config
	told toldEndpoints
}

// New returns a service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Term caches where apps run in this region, during one term of this server as leader.
type Term struct {
	s       *Service
	state   *control.LeaderState
	now     func() time.Time
	serving servingBoard
	spots   spotBoard
}

// NewTerm returns an empty cache for the term with this state and clock.
func (s *Service) NewTerm(state *control.LeaderState, now func() time.Time) *Term {
	return &Term{s: s, state: state, now: now, serving: servingBoard{apps: map[string]*appServing{}}}
}
