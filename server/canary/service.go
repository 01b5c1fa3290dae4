// Package canary evaluates an app's Prometheus metrics during each wave, and validates them for apply and plan.
package canary

import (
	"sync/atomic"

	"github.com/starlingdeploy/starling/server/canary/promquery"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Service queries Prometheus.
type Service struct {
	replica *replica.Replica
	sources atomic.Pointer[map[string]*promquery.Source] // see SetPrometheus
}

// New returns a service.
func New(r *replica.Replica) *Service {
	return &Service{replica: r}
}
