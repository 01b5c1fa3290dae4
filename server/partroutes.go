package server

import (
	"context"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
)

// The routes of the internal protocol that belong to the subpackages.

func (s *Server) serveReadBlob(ctx context.Context, _ *caller, q rpc.BlobRequest) ([]byte, error) {
	return s.Artifacts.ReadLocalBlob(ctx, q)
}

func (s *Server) serveAuditNotes(ctx context.Context, c *caller, notes raftfsm.AuditNotes) error {
	if _, err := s.propose(ctx, "server:"+c.Name, raftfsm.TypeAuditNote, notes); err != nil {
		return err
	}
	return nil
}

func (s *Server) serveAuditBlocks(_ context.Context, _ *caller, have map[string]uint64) ([]raftfsm.AuditBlock, error) {
	return s.Trail.BlocksAfter(have)
}

func (s *Server) serveAppMachines(_ context.Context, c *caller, _ rpc.None) (rpc.AppMachines, error) {
	q := c.Query
	return c.term.appIO.AppMachines(s.cfg.FSM.View(), q.Get("app"), q.Get("machine"))
}

func (s *Server) serveEndpoints(ctx context.Context, c *caller, _ rpc.None) (rpc.Endpoints, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.Endpoints{}, err
	}
	ctx, cancel := s.whileLeading(ctx, c.term)
	defer cancel()
	return c.term.appIO.AwaitEndpoints(ctx, c.Query.Get("app"), index, wait)
}
