package operator

import (
	"context"

	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveAuditNotes(ctx context.Context, c *rpcapi.Caller, notes raftfsm.AuditNotes) error {
	if _, err := s.replica.Propose(ctx, "server:"+c.Name, raftfsm.TypeAuditNote, notes); err != nil {
		return err
	}
	return nil
}

func (s *Service) serveAuditBlocks(_ context.Context, _ *rpcapi.Caller, have map[string]uint64) ([]raftfsm.AuditBlock, error) {
	return s.replica.Trail.BlocksAfter(have)
}
