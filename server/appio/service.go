package appio

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/ingress"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config holds the dependencies of a Service.
type Config struct {
	// DialApp reaches machines, and servers of other regions that forward to theirs. Nil: they cannot be queried.
	DialApp func(ctx context.Context, addr string) (net.Conn, error)
	// Machine looks up a machine of this region.
	Machine func(ctx context.Context, name string) (starling.Node, error)
	// Secrets returns the values of secrets, which are masked in output.
	Secrets func(ctx context.Context, want *rpc.SecretVersions) (rpc.SecretValues, error)
}

// Service reaches apps on their machines, in all regions. It implements httpapi.AppIO.
type Service struct {
	replica  *replica.Replica
	cfg      Config
	toApps   *http.Transport // nil without DialApp
	told     endpointCache
	handover atomic.Pointer[rpc.IngressHandover] // for this server's next term
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	s := &Service{replica: r, cfg: cfg}
	s.handover.Store(new(rpc.IngressHandover))
	if cfg.DialApp != nil {
		s.toApps = &http.Transport{ // one stream for each request: an idle one would keep the connection open
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.DialApp(ctx, addr) },
			DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true,
		}
	}
	return s
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteAppMachines, s.serveAppMachines), rpcapi.Handle(rpc.RouteEndpoints, s.serveEndpoints),
		rpcapi.Handle(rpc.RouteIngress, s.serveIngress), rpcapi.Handle(rpc.RouteIngressHandover, s.serveHandover),
	}
}

func (s *Service) serveAppMachines(_ context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.AppMachines, error) {
	return s.termOf(c.Term).AppMachines(s.replica.View(), c.Query.Get("app"), c.Query.Get("process"), c.Query.Get("machine"))
}

func (s *Service) serveEndpoints(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.Endpoints, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.Endpoints{}, err
	}
	ctx, cancel := c.Term.Within(ctx)
	defer cancel()
	out, err := s.termOf(c.Term).AwaitEndpoints(ctx, c.Query.Get("app"), index, wait)
	out.Privacy = s.replica.View().PrivacyKey(c.Query.Get("app"))
	return out, err
}

// Term caches where apps run in this region, during one term of this server as leader.
type Term struct {
	s            *Service
	state        *control.LeaderState
	now          func() time.Time
	serving      servingCache
	machineLists machineCache
	pools        sync.Map // *regionPools by region
	inherited    *rpc.IngressHandover
	polls        atomic.Pointer[ingress.Polls]
}

func (s *Service) termOf(t *replica.Term) *Term {
	return replica.Local(t, func() *Term {
		term := &Term{s: s, state: t.State, now: t.Now, serving: servingCache{apps: map[string]*appServing{}}, inherited: s.handover.Load()}
		term.polls.Store(new(ingress.Polls(term.inherited.Polls)))
		return term
	})
}

// leaderTerm returns nil if this server does not lead.
func (s *Service) leaderTerm() *Term {
	if t := s.replica.LeaderTerm(); t != nil {
		return s.termOf(t)
	}
	return nil
}
