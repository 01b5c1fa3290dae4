package server

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// EndSessions implements httpapi.Backend.
func (s *Server) EndSessions(ctx context.Context, actor string, c starling.SessionChoice) error {
	_, err := s.propose(ctx, actor, raftfsm.TypeSignOut, c)
	return err
}
