package pushes

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

const MaxPushTries = maxPushTries

func (s *Service) DeployPush(ctx context.Context, actor string, req rpc.PushRequest) (rpc.PushAnswer, error) {
	return s.deployPush(ctx, actor, req)
}
