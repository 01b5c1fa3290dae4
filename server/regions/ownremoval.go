package regions

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/removal"
	"github.com/starlingdeploy/starling/server/routing/route"
)

const removalPoll = 5 * time.Second

// WatchRemoval returns a field error once another region says that this one was removed or is a duplicate, and records that in list,
// which may be nil. Every server asks for itself, because it accepts tokens even without a leader.
func (s *Service) WatchRemoval(ctx context.Context, list *removal.List) error {
	for {
		g, asking := errgroup.WithContext(ctx)
		for _, region := range s.replica.OtherRegions(s.replica.View()) {
			g.Go(func() error { return s.checkRemovalAt(asking, region) })
		}
		if why := s.duplicate.Load(); why != nil {
			g.Go(func() error { return *why })
		}
		if err := g.Wait(); err != nil {
			if list != nil {
				err = errors.Join(err, list.Add(list.ID()))
			}
			return err
		}
		if err := retry.Sleep(ctx, removalPoll); err != nil {
			return err
		}
	}
}

// checkRemovalAt fails only if a region has removed this one.
func (s *Service) checkRemovalAt(ctx context.Context, region string) error {
	ctx, cancel := context.WithTimeout(ctx, route.RegionCallWithin)
	defer cancel()
	status, err := rpc.NewClient(s.replica.Router.ToRegion(region, nil)).Status(ctx)
	if err != nil {
		s.replica.Logger.Debug("cannot ask a region whether it has removed this one", "other", region, "err", err)
		return nil
	}
	if status.Region != region || !s.replica.View().RemovedBy(raftfsm.RegionRemoval(status.RegionRemoval)) {
		return nil
	}
	return starling.Invalidf("region", "%s was removed from the cluster at %s, according to region %s: uninstall this server",
		s.replica.Region, status.RegionRemoval.At.Format(time.RFC3339), region)
}
