package deploy

import (
	"context"

	"github.com/starlingdeploy/starling/server/raft/replica"
)

// ResolveRefs exposes the leader's job to tests.
func (s *Service) ResolveRefs() func(context.Context, *replica.Term) error { return s.resolveRefs() }
