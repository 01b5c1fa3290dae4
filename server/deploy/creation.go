package deploy

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	rivalQueryTimeout = 2 * time.Second
	rivalWait         = 5 * time.Second // for the regions to agree on a home
)

// create stores a new app, and fails if another region has created one of the same name first. Unreachable regions are
// not awaited: raftfsm.TypeRepair settles those conflicts later.
func (s *Service) create(ctx context.Context, actor string, apply raftfsm.AppApply) (*starling.App, error) {
	created, err := s.storeWithID(ctx, actor, apply)
	if err != nil {
		return nil, err
	}
	rival := s.rivalHome(ctx, created.Name)
	if rival == "" {
		return created, nil
	}
	agreed := s.replica.WaitView(ctx, rivalWait, func(v raftfsm.View) bool {
		a, ok := v.App(created.Name)
		return !ok || a.CurrentEpoch() > created.CurrentEpoch()
	})
	switch a, ok := s.replica.App(created.Name); {
	case !agreed:
		return nil, fmt.Errorf("%w: region %s has also created an app named %s, and only one will be kept: check `starling app list`, then apply it again",
			starling.ErrConflict, rival, created.Name)
	case !ok || a.Home != s.replica.Region:
		return nil, fmt.Errorf("%w: region %s created an app named %s first: apply your file again to change that app, or choose another name",
			starling.ErrConflict, s.replica.View().HomeOf(created.Name), created.Name)
	default:
		return a, nil
	}
}

// storeWithID gives the app an ID that sorts by the time of creation.
func (s *Service) storeWithID(ctx context.Context, actor string, apply raftfsm.AppApply) (_ *starling.App, err error) {
	s.creating.RLock()
	defer s.creating.RUnlock()
	if apply.App.ID, err = s.replica.NewID(fmt.Sprintf("a-%014x", s.replica.Now().UnixMicro())); err != nil {
		return nil, err
	}
	return s.store(ctx, actor, apply)
}

// rivalHome returns a reachable region that is also the home of an app with the name, or "".
func (s *Service) rivalHome(ctx context.Context, app string) string {
	t := s.replica.LeaderTerm()
	if t == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, rivalQueryTimeout)
	defer cancel()
	regions := s.replica.OtherRegions(s.replica.View())
	homes := make([]string, len(regions))
	var wg sync.WaitGroup
	for i, region := range regions {
		if status, _ := t.State.Dirs.Status(region, t.Now()); !status.Seen {
			continue
		}
		wg.Go(func() {
			home, err := route.Call(ctx, s.replica.Router, region, rpc.RouteAppHome.WithID(app), rpc.None{})
			if err != nil {
				s.replica.Logger.Debug("cannot ask a region about a new app's name", "other", region, "err", err)
			} else if home == region {
				homes[i] = home
			}
		})
	}
	wg.Wait()
	return cmp.Or(homes...)
}

func (s *Service) serveAppHome(_ context.Context, c *rpcapi.Caller, _ rpc.None) (string, error) {
	s.creating.Lock() // an app with an earlier ID may not be committed yet
	defer s.creating.Unlock()
	if a, ok := s.replica.App(c.ID); ok {
		return a.Home, nil
	}
	return "", nil
}
