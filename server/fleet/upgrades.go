package fleet

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// serveUpgrade decides whether a server, cache or worker may upgrade now. A leader transfers leadership first, and
// gets permission from its successor.
func (s *Service) serveUpgrade(ctx context.Context, c *rpcapi.Caller, report rpc.UpgradeReport) (rpc.UpgradeOrder, error) {
	if slices.Equal(c.Roles, []starling.Role{starling.RoleMachine}) {
		return rpc.UpgradeOrder{}, fmt.Errorf("%s is a machine and is upgraded with its wave: %w", c, starling.ErrForbidden)
	}
	health, err := s.replica.Raft.Health()
	if err != nil {
		return rpc.UpgradeOrder{}, err
	}
	order := c.Term.State.UpgradeReport(s.replica.View(), c.Name, report, health, c.Term.Now())
	if order.Restart && c.Name == s.replica.Name && len(health.Servers) > 1 {
		order.Restart = false
		if err := s.cfg.Operator.TransferLeadership(ctx, c.Term.Actor(), ""); err != nil {
			return rpc.UpgradeOrder{}, err
		}
	}
	return order, nil
}
