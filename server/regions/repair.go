package regions

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/replica"
	"github.com/starlingdeploy/starling/server/route"
	"github.com/starlingdeploy/starling/server/rpcapi"
)

// Pauses between two comparisons of inventories with one region.
const (
	compareEvery    = 30 * time.Second
	compareEveryMin = 250 * time.Millisecond
	// suspectFor is how long a region is compared with after every batch, once something suggests a difference.
	suspectFor = 3 * time.Second
)

// comparison schedules the comparisons with one region. They run between batches, so that no batch overtakes a repair.
type comparison struct {
	last, suspected time.Time
}

func (c *comparison) due(now time.Time) bool {
	since := now.Sub(c.last).Abs()
	return since >= compareEvery || since >= compareEveryMin && c.last.Before(c.suspected.Add(suspectFor))
}

// compare repairs this region's records where they differ from those of another, if that is due.
func (s *Service) compare(ctx context.Context, t *replica.Term, region string, client *rpc.Client, cursor uint64, c *comparison) {
	if !c.due(t.Now()) {
		return
	}
	repaired, err := s.repair(ctx, t, region, client, cursor)
	switch c.last = t.Now(); {
	case errors.Is(err, starling.ErrNotFound), errors.Is(err, starling.ErrUnavailable), ctx.Err() != nil: // an earlier release, or an outage
		s.replica.Logger.Debug("cannot compare records with a region", "other", region, "err", err)
	case err != nil:
		s.replica.Logger.Warn("cannot repair records that differ from another region's", "other", region, "err", err)
	case repaired: // the response may have been cut short
		c.suspected = c.last
	}
}

func (s *Service) repair(ctx context.Context, t *replica.Term, region string, client *rpc.Client, cursor uint64) (bool, error) {
	call, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	all, err := rpc.RouteInventory.Call(call, client, s.replica.View().Inventory(region, cursor))
	if err != nil {
		return false, err
	}
	all.Region = region
	if slices.ContainsFunc(all.Apps, s.replica.View().Rival) {
		s.yieldToThirdRegions(ctx, t, &all)
	}
	repairs, needed := s.replica.View().Repairs(all)
	if !needed {
		return false, nil
	}
	before := s.replica.View().Inventory(region, cursor)
	if _, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeRepair, repairs); err != nil {
		return false, err
	}
	s.replica.Logger.Info("repaired records that differed from another region's", "other", region,
		"apps", len(repairs.Apps), "tokens", len(repairs.Tokens), "deployments", len(repairs.Deployments))
	return !reflect.DeepEqual(before, s.replica.View().Inventory(region, cursor)), nil
}

// yieldToThirdRegions keeps this region from claiming a name if a third one has a better claim. Of two claims, the
// higher epoch would win whatever their ranks.
func (s *Service) yieldToThirdRegions(ctx context.Context, t *replica.Term, repairs *starling.Differences) {
	ctx, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	v := s.replica.View()
	for _, region := range s.replica.OtherRegions(v) {
		if status, _ := t.State.Dirs.Status(region, t.Now()); !status.Seen || region == repairs.Region {
			continue
		}
		third, err := route.Call(ctx, s.replica.Router, region, rpc.RouteInventory, v.Inventory(region, v.MirrorIndex(region)))
		if err != nil {
			s.replica.Logger.Debug("cannot compare records with a region", "other", region, "err", err)
			continue
		}
		v.Yield(repairs, third)
	}
}

func (s *Service) serveInventory(_ context.Context, c *rpcapi.Caller, inv starling.Inventory) (starling.Differences, error) {
	return s.replica.View().Differences(c.Region, &inv)
}
