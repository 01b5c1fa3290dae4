// Package caches tells the region's blob caches which artifacts to hold, and receives their reports.
package caches

import (
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Service implements httpapi.Caches, which documents those methods.
type Service struct {
	replica *replica.Replica
}

// New returns a service.
func New(r *replica.Replica) *Service {
	return &Service{replica: r}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteWants, s.serveWants),
		rpcapi.Handle(rpc.RouteCacheReport, s.serveCacheReport),
		rpcapi.Handle(rpc.RouteCacheChanges, s.serveCacheChanges),
	}
}
