// Package pushes manages webhooks, and turns verified git pushes into deployments.
package pushes

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica.
type Config struct {
	Deploy Deploy
}

// Deploy is what this package uses of deploy.Service.
type Deploy interface {
	CheckPorts(ctx context.Context, v raftfsm.View, name string) error
	Enqueue(ctx context.Context, actor string, sub raftfsm.Submit) (*starling.Deployment, bool, error)
}

// Service implements httpapi.Pushes, which documents those methods.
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
		rpcapi.Handle(rpc.RoutePush, s.servePush),
	}
}
