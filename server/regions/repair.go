package regions

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Pauses between two comparisons of inventories with one region.
const (
	compareEvery    = 30 * time.Second
	compareEveryMin = 250 * time.Millisecond
	// suspectFor is how long inventories are compared after every batch, once a batch has suggested a difference.
	suspectFor = 3 * time.Second
)

// comparison schedules the comparisons with one region. They run between batches, so that no batch overtakes a repair.
type comparison struct {
	last, suspected time.Time
	deferred        int // how often reconcile has deferred the next batch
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
	case errors.Is(err, starling.ErrUnavailable), ctx.Err() != nil:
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
	s.reviewClaims(ctx, t, &all)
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

// reviewClaims records the conflicts that remain, and withdraws the claims that could wrongly displace a third region's
// app: a claim raises the epoch, which replaces every other app of the name.
func (s *Service) reviewClaims(ctx context.Context, t *replica.Term, repairs *starling.Differences) {
	v := s.replica.View()
	var thirds []starling.Differences
	var unheard []string
	if slices.ContainsFunc(repairs.Apps, v.Rival) {
		thirds, unheard = s.askThirdRegions(ctx, t, v, repairs.Region)
	}
	unheard = slices.DeleteFunc(unheard, v.Lost)
	t.State.Conflicts.Compared(v, repairs, unheard)
	for _, third := range thirds {
		v.Yield(repairs, third)
	}
	if len(unheard) > 0 {
		repairs.Apps = slices.DeleteFunc(repairs.Apps, v.LegacyRival)
	}
}

// askThirdRegions compares records with all other regions but one.
func (s *Service) askThirdRegions(ctx context.Context, t *replica.Term, v raftfsm.View, except string) (answers []starling.Differences, unheard []string) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	regions := slices.DeleteFunc(s.replica.OtherRegions(v), func(region string) bool { return region == except })
	for _, region := range regions {
		if status, _ := t.State.Dirs.Status(region, t.Now()); !status.Seen {
			continue
		}
		wg.Go(func() {
			third, err := route.Call(ctx, s.replica.Router, region, rpc.RouteInventory, v.Inventory(region, v.MirrorIndex(region)))
			if err != nil {
				s.replica.Logger.Debug("cannot compare records with a region", "other", region, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers = append(answers, third)
		})
	}
	wg.Wait()
	return answers, slices.DeleteFunc(regions, func(region string) bool {
		return slices.ContainsFunc(answers, func(d starling.Differences) bool { return d.Region == region })
	})
}

func (s *Service) serveInventory(_ context.Context, c *rpcapi.Caller, inv starling.Inventory) (starling.Differences, error) {
	v := s.replica.View()
	c.Term.State.Conflicts.RecordInventory(v, c.Region, &inv)
	return v.Differences(c.Region, &inv)
}
