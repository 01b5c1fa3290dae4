package caches

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveWants(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.WantsResponse, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.WantsResponse{}, err
	}
	ctx, cancel := c.Term.Within(ctx)
	defer cancel()
	return c.Term.Lists.Wants(c.Name, c.Query, s.AwaitWants(ctx, c.Term, index, wait)), nil
}

// AwaitWants returns what the caches are to hold as soon as that is another list than the one with index, or after wait.
func (s *Service) AwaitWants(ctx context.Context, t *replica.Term, index uint64, wait time.Duration) rpc.Wants {
	over := time.After(wait)
	for {
		wants, news, changed := t.State.WantList.After(index)
		if news {
			return wants
		}
		select {
		case <-changed:
		case <-over:
			return wants
		case <-ctx.Done():
			return wants
		}
	}
}
