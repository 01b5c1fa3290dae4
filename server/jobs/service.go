// Package jobs leases builds, hooks and repository queries to workers, and keeps their logs.
package jobs

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	Secrets   Secrets
	Pushes    Pushes
	Artifacts *artifacts.Store
	Blobs     artifacts.Blobs
	ImageForm func(context.Context, *replica.Term) rpc.ImageForm // see fleet.Service.ImageForm

	RunningImage func(raftfsm.View, *starling.App) starling.Digest // see deploy.Service.RunningImage
}

// Secrets is what this package uses of secrets.Service.
type Secrets interface {
	Newest(app string, names []string) rpc.SecretValues
	SourceURL(app *starling.App) (string, error)
}

// Pushes is what this package uses of pushes.Service.
type Pushes interface {
	Pin(v raftfsm.View, app *starling.App, own string) *rpc.Pin
	CancelUnrelated(ctx context.Context, d *starling.Deployment) error
	CancelLate(ctx context.Context, d *starling.Deployment, newer string) error
}

// Service implements httpapi.Jobs, which documents those methods.
type Service struct {
	replica *replica.Replica
	cfg     Config
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{replica: r, cfg: cfg}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteLease, s.serveLease),
		rpcapi.HandleNoContent(rpc.RouteHeartbeat, s.serveHeartbeat),
		rpcapi.Handle(rpc.RouteJobLog, s.serveJobLog),
		rpcapi.HandleNoContent(rpc.RouteComplete, s.serveComplete),
		rpcapi.HandleNoContent(rpc.RouteFail, s.serveFail),
		rpcapi.HandleNoContent(rpc.RouteBuildCache, s.serveBuildCache),
		rpcapi.Handle(rpc.RouteWorkerDisk, s.serveWorkerDisk),
		rpcapi.Handle(rpc.RouteDockerfiles, s.serveDockerfiles),
		rpcapi.Handle(rpc.RouteHookLease, s.serveHookLease),
		rpcapi.Handle(rpc.RouteLookLease, s.serveLookLease),
		rpcapi.HandleNoContent(rpc.RouteLookEnd, s.serveLookEnd),
		rpcapi.HandleNoContent(rpc.RouteHookHeartbeat, s.serveHookHeartbeat),
		rpcapi.Handle(rpc.RouteHookLog, s.serveHookLog),
		rpcapi.HandleNoContent(rpc.RouteHookEnd, s.serveHookEnd),
		rpcapi.Handle(rpc.RouteHookGrant, s.serveHookGrant),
		rpcapi.Handle(rpc.RouteSubjects, s.serveSubjects),
	}
}

// Lead grants leases, and stores the logs of lost workers.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, s.GrantLoop, s.keepLogs)
}

// termState is what this package keeps for one term.
type termState struct {
	asks        chan *workers.LeaseWaiter // of workers that want a job
	unsandboxed unsandboxed
	queries     repositoryQueries
	commits     commitCache
}

func stateOf(t *replica.Term) *termState {
	return replica.Local(t, func() *termState {
		return &termState{asks: make(chan *workers.LeaseWaiter, maxGrantEntries*raftfsm.MaxEntryCommands)}
	})
}
