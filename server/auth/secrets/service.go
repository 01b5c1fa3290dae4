// Package secrets stores the secrets of apps encrypted, gives them to machines, workers and other regions, and
// re-encrypts them after a key change.
package secrets

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Config is what a Service needs apart from the replica.
type Config struct {
	Codec Codec // nil: machines get no secrets from this server
	// Statuses reports what the machines run of an app.
	Statuses func(ctx context.Context, app string) (*starling.AppStatusList, error)
}

// Service implements httpapi.Secrets, which documents those methods.
type Service struct {
	replica *replica.Replica
	cfg     Config
	remote  remoteCache
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{replica: r, cfg: cfg}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteSecrets, s.serveSecrets),
		rpcapi.Handle(rpc.RouteSecretValues, s.serveSecretValues),
	}
}
