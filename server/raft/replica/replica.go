// Package replica is what every server feature builds on: this server's copy of the region's state, proposals, its
// terms as leader, and its connections to other servers.
//
//   - state.go: reads. confirm.go: linearizable reads. propose.go: writes.
//   - leader.go: terms and the decide loop. term.go, clock.go: one term. history.go: archiving.
//   - peers.go: leaders and regions. members.go: forgotten and removed servers.
//     levels.go: what other regions support. settings.go: reloaded settings.
package replica

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/audit/trail"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/notify"
	"github.com/starlingdeploy/starling/server/raft/archive"
	"github.com/starlingdeploy/starling/server/routing/route"
)

const (
	idleConnTimeout    = time.Minute
	idleConnsPerServer = 16
)

// Config holds the fields of server.Config that are not specific to one feature. They are documented and checked there.
type Config struct {
	Region, Name string
	Raft         Raft
	FSM          *raftfsm.FSM
	Members      Members
	CaughtUp     func() bool

	Regions               map[string][]string
	DialControl, DialCell func(ctx context.Context, addr string) (net.Conn, error)
	DialRegion            func(ctx context.Context, region, addr string) (net.Conn, error)
	AwaitSilence          func(ctx context.Context, addr string) bool

	Replicas, CellMax                int
	CellQuiet, Settle, TakeoverAfter time.Duration
	History                          archive.History
	UpgradedFromLevel4               bool
	GossipKeyID                      func() string
	Versions                         func() map[string]string

	Credentials func() *pki.Credentials
	SealKeys    seal.Keys
	AuditDir    string
	Poster      *notify.Poster // for audit streams and notifications

	// Committed is called for each command that this server has committed as the leader.
	Committed func(*raftfsm.Command, *raftfsm.Result)

	Logger *slog.Logger
	Now    func() time.Time
	Rand   io.Reader
}

// Replica is one server's part in its region. It implements httpapi.State. Features must not change its fields.
type Replica struct {
	Config
	Router    *route.Router
	Trail     *trail.Trail
	Sealer    *seal.Sealer
	Transport *http.Transport // to the control endpoints of other servers
	ToCells   *http.Transport // to the relays of cells; nil: machines cannot be queried

	confirms confirmations
	verdicts verdicts
	started  atomic.Pointer[time.Time]

	// After a reload, these replace the values in Config.
	newRegions atomic.Pointer[map[string][]string]
	newHistory atomic.Pointer[archive.History]

	mu          sync.Mutex
	term        *Term // nil while this server does not lead
	termChanged broadcast.Signal
}

// New returns a replica that does not lead before Run.
func New(cfg Config) *Replica {
	r := &Replica{
		Config: cfg, Transport: newTransport(cfg.DialControl, idleConnsPerServer),
		Sealer:   &seal.Sealer{Region: cfg.Region, Keys: cfg.SealKeys, Rand: cfg.Rand},
		confirms: confirmations{token: make(chan struct{}, 1)},
	}
	if cfg.DialCell != nil {
		r.ToCells = newTransport(cfg.DialCell, 1)
	}
	r.Router = route.New(route.Config{
		Region: cfg.Region, Name: cfg.Name, Raft: cfg.Raft, FSM: cfg.FSM, Transport: r.Transport, DialRegion: cfg.DialRegion, AwaitSilence: cfg.AwaitSilence,
		Leading: r.leading, Regions: r.ConfiguredRegions, LiveRegions: r.LiveRegions, WaitView: r.WaitView,
		Logger: cfg.Logger, Now: cfg.Now,
	})
	r.Trail = trail.New(trail.Config{
		Region: cfg.Region, Name: cfg.Name, Dir: cfg.AuditDir, Raft: cfg.Raft, FSM: cfg.FSM,
		Sealer: r.Sealer, Router: r.Router, Poster: cfg.Poster, Credentials: cfg.Credentials,
		Propose: r.Propose, OtherRegions: r.OtherRegions, StateTime: r.StateTime,
		Leader: func() *control.LeaderState {
			state, _ := r.leading()
			return state
		},
		Logger: cfg.Logger, Now: cfg.Now,
	})
	return r
}

func newTransport(dial func(context.Context, string) (net.Conn, error), idlePerHost int) *http.Transport {
	return &http.Transport{
		DialContext:         func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		MaxIdleConnsPerHost: idlePerHost, IdleConnTimeout: idleConnTimeout, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true,
	}
}

// MarkStarted begins the period of Config.Settle. Run calls it.
func (r *Replica) MarkStarted() { r.started.Store(new(r.Now())) }

// Close closes idle connections.
func (r *Replica) Close() {
	r.Transport.CloseIdleConnections()
	r.Router.CloseIdleConnections()
	r.Poster.Close()
	if r.ToCells != nil {
		r.ToCells.CloseIdleConnections()
	}
}
