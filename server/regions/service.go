// Package regions copies records between regions, and changes the home region of apps.
//
//   - federation.go: pulling from and reporting to other regions. mirror.go: answering them. repair.go: comparing inventories.
//     reconcile.go: showing a home the records that its own would overwrite.
//   - introduce.go, duplicates.go, removal.go: new, moved, duplicated and removed regions.
//   - takeover.go: the apps of a lost region. moveout.go, movein.go: a planned move of one app.
package regions

import (
	"context"
	"sync/atomic"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	Secrets       Secrets
	Status        Status
	Artifacts     *artifacts.Store
	Blobs         artifacts.Blobs
	Introductions bool // new regions introduce themselves; see fleet.HostJoins
}

// Secrets is what this package uses of secrets.Service.
type Secrets interface {
	CheckSealed(v raftfsm.View, name string) error
	Open(want *rpc.SecretVersions) (rpc.SecretValues, error)
}

// Status is what this package uses of status.Service.
type Status interface {
	LocalWarnings() []starling.Warning
}

// Service implements httpapi.Regions, which documents those methods.
type Service struct {
	replica   *replica.Replica
	cfg       Config
	duplicate atomic.Pointer[error] // why this server must stop; see duplicates
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{replica: r, cfg: cfg}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteMirror, s.serveMirror),
		rpcapi.Handle(rpc.RouteInventory, s.serveInventory),
		rpcapi.Handle(rpc.RouteReconcile, s.serveReconcile),
		rpcapi.HandleNoContent(rpc.RouteRegionReports, s.serveRegionReports),
		rpcapi.HandleNoContent(rpc.RouteIntroduce, s.serveIntroduce),
		rpcapi.HandleNoContent(rpc.RouteVote, s.serveVote),
		rpcapi.Handle(rpc.RouteWhereabouts, s.serveWhereabouts),
		rpcapi.Handle(rpc.RouteMovedHistory, newHomeOnly(s, s.movedHistory)),
		rpcapi.Handle(rpc.RouteMovedLog, newHomeOnly(s, s.movedLog)),
		rpcapi.Handle(rpc.RouteMovedSecret, newHomeOnly(s, s.movedSecret)),
		rpcapi.Handle(rpc.RouteMovedHooks, newHomeOnly(s, s.movedHooks)),
	}
}

// Lead follows the other regions, campaigns for lost ones, and accepts apps that move here.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, s.federate, s.succeed, replica.Repeated("cannot move an app to this region yet; retrying", s.acceptMovedApps))
}
