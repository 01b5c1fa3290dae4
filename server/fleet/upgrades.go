package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveUpgrade gives a server, cache or worker its turn. A leader hands over first, and gets its turn from the next one.
func (s *Server) serveUpgrade(ctx context.Context, c *caller, report rpc.UpgradeReport) (rpc.UpgradeOrder, error) {
	if slices.Equal(c.Roles, []starling.Role{starling.RoleMachine}) {
		return rpc.UpgradeOrder{}, fmt.Errorf("%s is a machine and is upgraded with its wave: %w", c, starling.ErrForbidden)
	}
	health, err := s.cfg.Raft.Health()
	if err != nil {
		return rpc.UpgradeOrder{}, err
	}
	order := c.term.state.UpgradeReport(s.cfg.FSM.View(), c.Name, report, health, c.term.now())
	if order.Restart && c.Name == s.cfg.Name && len(health.Servers) > 1 {
		order.Restart = false
		if err := s.TransferLeadership(ctx, c.term.actor(), ""); err != nil {
			return rpc.UpgradeOrder{}, err
		}
	}
	return order, nil
}
