package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// RegionBelow returns a region that says within a short time that it does not support a level, or "".
func (r *Replica) RegionBelow(ctx context.Context, level int, app string) string {
	ctx, cancel := context.WithTimeout(ctx, route.StatusWithin)
	defer cancel()
	v := r.View()
	regions := slices.DeleteFunc(r.OtherRegions(v), v.Lost)
	var asking sync.WaitGroup
	for i, region := range regions {
		asking.Go(func() {
			if w, err := route.Call(ctx, r.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: app}); err != nil || w.Level >= level {
				regions[i] = ""
			}
		})
	}
	asking.Wait()
	return cmp.Or(regions...)
}

// AllRegionsAt checks that every other region supports a level. Its error completes a sentence, beginning with
// "once". app only fills the request, and need not exist.
func (r *Replica) AllRegionsAt(ctx context.Context, level int, app string) error {
	v := r.View()
	for _, region := range slices.DeleteFunc(r.OtherRegions(v), v.Lost) {
		switch w, err := route.Call(ctx, r.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: app}); {
		case err != nil:
			return fmt.Errorf("once region %s confirms that it is upgraded (%w)", region, err)
		case w.Level < level:
			return fmt.Errorf("once all servers of region %s are upgraded", region)
		}
	}
	return nil
}

// CheckTeams refuses the first use of a restriction that a region of an older release would ignore. before is the
// payload that stored the present state, or nil. Later changes work while a region is unreachable.
func (r *Replica) CheckTeams(ctx context.Context, before, payload any) error {
	if !raftfsm.NeedsTeams(payload) || raftfsm.NeedsTeams(before) {
		return nil
	}
	if err := r.AllRegionsAt(ctx, raftfsm.LevelTeams, "any"); err != nil {
		return fmt.Errorf("%w: private, inspect, machine_tags, exclude_pusher and stop can be used %v", starling.ErrConflict, err)
	}
	return nil
}

// CheckBlockSupport fails while some region would drop a kind of block from its copy of an app, and use that
// incomplete copy after a takeover.
func (r *Replica) CheckBlockSupport(ctx context.Context, app, block string) error {
	v := r.View()
	for _, region := range slices.DeleteFunc(r.OtherRegions(v), v.Lost) {
		switch w, err := route.Call(ctx, r.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: app}); {
		case errors.Is(err, starling.ErrNotFound): // the region is too old to have the route
			return fmt.Errorf("%w: region %s does not support %ss: upgrade its servers first", starling.ErrConflict, region, block)
		case err != nil:
			return fmt.Errorf("%w: before an app gets its first %s, every region must confirm that it is upgraded: region %s: %v", starling.ErrConflict, block, region, err)
		case w.Old != "":
			return fmt.Errorf("%w: server %s in region %s does not support %ss: upgrade it first", starling.ErrConflict, w.Old, region, block)
		}
	}
	return nil
}

// EnableConvergence raises the level to raftfsm.LevelConvergence, if there are other regions and no server is too old.
func (r *Replica) EnableConvergence(ctx context.Context, actor string) error {
	if v := r.View(); v.Level() >= raftfsm.LevelConvergence || len(r.OtherRegions(v)) == 0 {
		return nil
	}
	if _, err := r.Propose(ctx, actor, raftfsm.TypeConvergenceEnable, raftfsm.ConvergenceEnable{}); !errors.Is(err, raftnode.ErrServerTooOld) {
		return err
	}
	return nil
}

// PrepareClaim lets other regions learn that an app is about to push or deploy an artifact, where that matters.
func (r *Replica) PrepareClaim(ctx context.Context, actor, app string, artifact starling.Digest) error {
	if !r.View().ClaimMatters(app, artifact) {
		return nil
	}
	return r.EnableConvergence(ctx, actor)
}
