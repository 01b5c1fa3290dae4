package fleet

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveCellReport(ctx context.Context, c *rpcapi.Caller, report rpc.CellReport) (rpc.CellReportResponse, error) {
	if report.Relay.Name != c.Name {
		return rpc.CellReportResponse{}, starling.Invalidf("relay.name", "%.80q does not match the reporting machine %s", report.Relay.Name, c.Name)
	}
	if err := s.checkVersion(ctx, c, report.Relay.Addr); err != nil {
		return rpc.CellReportResponse{}, err
	}
	res, news, err := c.Term.State.CellReport(s.replica.View(), report, c.Term.Now())
	if err != nil {
		return rpc.CellReportResponse{}, err
	}
	for i := range report.Apps {
		for _, a := range report.Apps[i].Counts.Distrusted {
			s.accuse(c.Term, a.By, []starling.Distrust{{Node: a.Node, Cache: a.Cache, Reason: a.Reason}})
		}
	}
	if news {
		c.Term.Poke()
	}
	res.Reign = s.leadership()
	return res, nil
}

func (s *Service) serveTurns(_ context.Context, c *rpcapi.Caller, requests []rpc.TurnRequest) ([]rpc.TurnAnswer, error) {
	if len(requests) > rpc.MaxTurnRequests {
		return nil, starling.Invalidf("requests", "%d exceed the limit of %d", len(requests), rpc.MaxTurnRequests)
	}
	return c.Term.State.Turns(s.replica.View(), requests, c.Term.Now()), nil
}
