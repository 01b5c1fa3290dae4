// Package access manages API tokens, permission rules and sign-outs.
package access

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica. Fields of the same name are documented in server.Config.
type Config struct {
	ResetFile string
	Session   func(secret string) (*starling.Token, error)
}

// Service implements httpapi.Access, which documents those methods.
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
		rpcapi.Handle(rpc.RouteReset, s.serveReset),
	}
}
