package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/artifacts/caches"
	"github.com/starlingdeploy/starling/server/artifacts/copies"
	"github.com/starlingdeploy/starling/server/auth/access"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/canary"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/jobs"
	"github.com/starlingdeploy/starling/server/notify/sinks"
	"github.com/starlingdeploy/starling/server/operator"
	"github.com/starlingdeploy/starling/server/pushes"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/regions"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
	"github.com/starlingdeploy/starling/server/schedule"
	"github.com/starlingdeploy/starling/server/status"
)

// Server is one server of a region: a replica, and the features that are built on it.
type Server struct {
	Replica *replica.Replica

	Access    *access.Service
	AppIO     *appio.Service
	Artifacts *artifacts.Store
	Backup    *backup.Service
	Caches    *caches.Service
	Canary    *canary.Service
	Copies    *copies.Service
	Deploy    *deploy.Service
	Fleet     *fleet.Service
	Jobs      *jobs.Service
	Operator  *operator.Service
	Pushes    *pushes.Service
	Regions   *regions.Service
	Schedules *schedule.Service
	Secrets   *secrets.Service
	Sinks     *sinks.Service
	Status    *status.Service

	cfg     Config
	metrics *metrics
	rpc     http.Handler
}

// New returns a server that does nothing until Run. Its handlers answer from the
// moment it exists.
func New(cfg Config) (*Server, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s := &Server{cfg: cfg}
	s.metrics = newMetrics(s, cfg.Metrics)
	s.wireParts()
	s.rpc = rpcapi.New(s.Replica, s.routeTable())
	if cfg.Metrics != nil {
		if err := errors.Join(cfg.Metrics.Register(s.metrics), cfg.Metrics.Register(s.Backup.Metrics())); err != nil {
			return nil, fmt.Errorf("server: register metrics: %w", err)
		}
	}
	return s, nil
}

// Run leads whenever Raft says so, until ctx ends. It owns every goroutine of the
// server.
func (s *Server) Run(ctx context.Context) error {
	defer s.metrics.close()
	defer s.Replica.Close()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Status.Run(ctx) })
	g.Go(func() error { return s.Fleet.Run(ctx) })
	g.Go(func() error { return s.AppIO.Run(ctx) })
	g.Go(func() error { return s.Regions.WatchRemoval(ctx, s.cfg.Removals) })
	g.Go(func() error { return s.Replica.Trail.Run(ctx) })
	g.Go(func() error { return s.Replica.Run(ctx, s.leaderLoops()...) })
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("server: %w", err)
	}
	return nil
}

// RPC returns the handler of the internal protocol. It wants starling.IdentityFrom
// in the request's context.
func (s *Server) RPC() http.Handler { return s.rpc }
