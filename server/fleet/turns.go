package fleet

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveTurns(_ context.Context, c *rpcapi.Caller, requests []rpc.TurnRequest) ([]rpc.TurnAnswer, error) {
	if len(requests) > rpc.MaxTurnRequests {
		return nil, starling.Invalidf("requests", "%d exceed the limit of %d", len(requests), rpc.MaxTurnRequests)
	}
	return c.Term.State.Turns(s.replica.View(), requests, c.Term.Now()), nil
}
