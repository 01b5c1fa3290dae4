package regions

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	introduceTimeout      = 10 * time.Second
	introduceInterval     = 3 * time.Second
	introduceRefusedPause = 10 * time.Minute
	maxIntroducedServers  = 16
)

// introduce periodically sends this region's server addresses to another region, because this region may be new or
// all of its servers may have moved.
func (s *Service) introduce(ctx context.Context, t *replica.Term, region string, client *rpc.Client) error {
	for s.cfg.Introductions {
		call, cancel := context.WithTimeout(ctx, introduceTimeout)
		query := url.Values{rpc.QueryFloor: {strconv.FormatUint(s.replica.View().RestoredAt(), 10)}}
		err := rpc.RouteIntroduce.WithQuery(query).Send(call, client, s.replica.OwnServers())
		cancel()
		if errors.Is(err, starling.ErrConflict) {
			s.duplicate.Store(new(starling.Invalidf("region", "according to region %s, this server is a duplicate: uninstall it (%v)", region, err)))
		}
		pause := introduceInterval
		if rpc.Refused(err) || errors.Is(err, starling.ErrNotFound) {
			s.replica.Logger.Debug("region does not accept introductions", "other", region, "err", err)
			pause = introduceRefusedPause
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) serveIntroduce(ctx context.Context, c *rpcapi.Caller, servers []string) error {
	if removal, removed := s.replica.View().RegionRemoval(c.Region); removed {
		if floor, err := strconv.ParseUint(c.Query.Get(rpc.QueryFloor), 10, 64); err != nil || floor <= removal.Floor {
			return fmt.Errorf("region %s was removed: %w", c.Region, starling.ErrFenced)
		}
	}
	servers = slices.Sorted(slices.Values(servers[:min(len(servers), maxIntroducedServers)]))
	known := s.replica.OtherRegions(s.replica.View())
	isKnown := slices.Contains(known, c.Region)
	addrs := s.replica.Router.ServersOf(c.Region, c.Term.State.Dirs)
	moved := slices.ContainsFunc(servers, func(addr string) bool { return !slices.Contains(addrs, addr) })
	switch status, _ := c.Term.State.Dirs.Status(c.Region, c.Term.Now()); {
	case c.Region == s.replica.Region || isKnown && !moved:
		return nil
	case isKnown && status.Seen:
		return checkDuplicate(c, servers, addrs)
	case !isKnown && (!s.cfg.Introductions || len(known) >= bounds.MaxRegions):
		return fmt.Errorf("%w: add region %s to `regions` in the agent files of region %s", starling.ErrForbidden, c.Region, s.replica.Region)
	}
	c.Term.State.Dirs.Forget(c.Region)
	upsert := raftfsm.RegionUpsert{Region: raftfsm.Region{Name: c.Region, Servers: servers}, Introduced: slices.Contains(s.replica.View().RemovedRegions(), c.Region)}
	if _, err := s.replica.Propose(ctx, c.String(), raftfsm.TypeRegionUpsert, upsert); errors.Is(err, starling.ErrConflict) { // the caller would stop after ErrConflict
		return fmt.Errorf("%w: %v", starling.ErrUnavailable, err)
	} else if err != nil {
		return err
	}
	s.replica.Logger.Info("a region has joined or moved", "other", c.Region, "servers", servers)
	return nil
}
