package access

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// EndSessions implements httpapi.Access.
func (s *Service) EndSessions(ctx context.Context, actor string, c starling.SessionChoice) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeSignOut, c)
	return err
}
