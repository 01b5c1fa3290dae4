package regions

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

func (s *Service) CommitMirror(ctx context.Context, t *replica.Term, m starling.Mirror) ([]raftfsm.Result, error) {
	return s.commitMirror(ctx, t, m)
}

func (s *Service) PullOnce(ctx context.Context, t *replica.Term, region string, client *rpc.Client, cursor uint64) (uint64, error) {
	return s.pullOnce(ctx, t, region, client, pullCursor{index: cursor}, new(comparison))
}

func (s *Service) AcceptMovedApps(ctx context.Context, t *replica.Term) (failed error) {
	return s.acceptMovedApps(ctx, t)
}
