package regions

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// maxReconciliations bounds how often one batch is deferred, because a former home keeps accepting changes meanwhile.
const maxReconciliations = 10

// reconcile shows a batch's home the records that the batch would overwrite. It reports whether the home has changed
// its own, in which case the batch is outdated.
func (s *Service) reconcile(ctx context.Context, client *rpc.Client, m *starling.Mirror) (outdated bool, err error) {
	for _, records := range s.replica.View().Overwritten(m) {
		call, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
		answer, err := rpc.RouteReconcile.Call(call, client, records)
		cancel()
		switch {
		case starling.IsInvalid(err), errors.Is(err, starling.ErrNotFound), errors.Is(err, starling.ErrConflict):
			s.replica.Logger.Warn("an app's home cannot use this region's records of it", "app", records.App.Name, "home", m.Home, "err", err)
		case err != nil:
			return false, fmt.Errorf("reconcile app %s with %s: %w", records.App.Name, m.Home, err)
		}
		outdated = outdated || answer.Changed
	}
	return outdated, nil
}

func (s *Service) serveReconcile(ctx context.Context, c *rpcapi.Caller, records starling.AppRecords) (rpc.Reconciled, error) {
	p := raftfsm.Reconcile{Region: c.Region, Records: records}
	if !s.replica.View().Reconciles(&p) {
		return rpc.Reconciled{}, nil
	}
	_, err := s.replica.Propose(ctx, c.Term.Actor(), raftfsm.TypeReconcile, p)
	return rpc.Reconciled{Changed: err == nil}, err
}
