package server

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveUpgrade gives a server, cache or worker its turn. A leader hands over first, and gets its turn from the next one.
func (s *Server) serveUpgrade(w http.ResponseWriter, r *http.Request, c *caller) error {
	if slices.Equal(c.Roles, []starling.Role{starling.RoleMachine}) {
		return fmt.Errorf("%s is a machine and is upgraded with its wave: %w", c, starling.ErrForbidden)
	}
	var report rpc.UpgradeReport
	if err := decode(r, &report); err != nil {
		return err
	}
	health, err := s.cfg.Raft.Health()
	if err != nil {
		return err
	}
	order := c.term.state.UpgradeReport(s.cfg.FSM.View(), c.Name, report, health, c.term.now())
	if order.Restart && c.Name == s.cfg.Name && len(health.Servers) > 1 {
		order.Restart = false
		if err := s.TransferLeadership(r.Context(), c.term.actor(), ""); err != nil {
			return err
		}
	}
	return answer(w, order)
}
