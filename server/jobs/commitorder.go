package jobs

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CompareCommits asks a worker which of the pairs are out of order. It does not wait for a build slot.
func (s *Service) CompareCommits(ctx context.Context, app *starling.App, pairs []starling.OutOfOrder) (found []starling.OutOfOrder, _ error) {
	if len(pairs) == 0 {
		return nil, nil
	}
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	r, err := s.askWorker(ctx, t, app, rpc.Look{Compare: pairs})
	if err != nil {
		return nil, err
	}
	if len(r.OutOfOrder) != len(pairs) {
		return nil, fmt.Errorf("%w: the worker runs an older version, which cannot compare commits", starling.ErrConflict)
	}
	for i, pair := range pairs {
		if r.OutOfOrder[i] {
			found = append(found, pair)
		}
	}
	return found, nil
}
