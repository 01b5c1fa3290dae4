// Package operator manages the region's servers: Raft membership, leadership and snapshots. It also serves their
// status and audit routes.
package operator

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/server/audit/trail"
	"github.com/starlingdeploy/starling/server/raft/removal"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	Removals *removal.List
	Stop     func()
}

// Service implements httpapi.Operator, which documents those methods.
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
		rpcapi.Handle(rpc.RouteStatus, s.serveStatus),
		rpcapi.HandleNoContent(trail.RouteNotes, s.serveAuditNotes),
		rpcapi.Handle(trail.RouteBlocks, s.serveAuditBlocks),
	}
}
