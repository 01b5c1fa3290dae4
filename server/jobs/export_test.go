package jobs

import (
	"context"

	"github.com/starlingdeploy/starling/server/raft/replica"
)

const MaxGrantEntries = maxGrantEntries

var HookSpec = hookSpec

func (s *Service) KeepLogs(ctx context.Context, t *replica.Term) error { return s.keepLogs(ctx, t) }
