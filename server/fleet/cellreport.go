package server

import (
	"context"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (s *Server) serveCellReport(_ context.Context, c *caller, report rpc.CellReport) (rpc.CellReportResponse, error) {
	if report.Relay.Name != c.Name {
		return rpc.CellReportResponse{}, starling.Invalidf("relay.name", "%.80q does not match the reporting machine %s", report.Relay.Name, c.Name)
	}
	res, news, err := c.term.state.CellReport(s.cfg.FSM.View(), report, c.term.now())
	if err != nil {
		return rpc.CellReportResponse{}, err
	}
	for i := range report.Apps {
		for _, a := range report.Apps[i].Counts.Distrusted {
			c.term.accuse(a.By, []starling.Distrust{{Node: a.Node, Cache: a.Cache, Reason: a.Reason}})
		}
	}
	if news {
		c.term.poke()
	}
	res.Reign = s.leadership()
	return res, nil
}
