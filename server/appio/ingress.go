package appio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/ingress"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	poolsMaxAge   = time.Second             // polls within this time share one query of each region
	poolsWithin   = AskWithin + time.Second // Traefik waits 5 s
	silentAfter   = 30 * time.Second        // a leader that has inherited no pools waits this long for a region or cell
	maxAppsAtOnce = 32
)

// regionPools is a region's latest answer. Its maps are replaced, and never modified.
type regionPools struct {
	mu           sync.Mutex              // held during a query
	apps         map[string]rpc.AppPools // nil: it has answered neither this leader nor the last
	inherited    map[string]rpc.AppPools // the last leader's, while a cell has not reported to this one; a copy, which is modified
	askedAt      time.Time
	failingSince time.Time
	told         atomic.Pointer[toldPools] // apps and askedAt, for readers that must not wait for a query
}

type toldPools struct {
	apps map[string]rpc.AppPools
	at   time.Time
}

// IngressAddresses implements httpapi.AppIO. It fails rather than omit endpoints that it expects to learn soon, because an
// ingress keeps its routes after an error.
func (s *Service) IngressAddresses(ctx context.Context, region string) (func(starling.IngressRoute) rpc.Pool, error) {
	t, regions := s.leaderTerm(), s.replica.LiveRegions(s.replica.View())
	switch {
	case t == nil:
		return nil, fmt.Errorf("this server no longer leads: %w", starling.ErrUnavailable)
	case slices.Contains(regions, region):
		regions = []string{region}
	case region != "":
		return nil, fmt.Errorf("region %.80q: %w", region, starling.ErrNotFound)
	}
	apps, silent := make([]map[string]rpc.AppPools, len(regions)), make([]bool, len(regions))
	var g errgroup.Group
	for i, name := range regions {
		g.Go(func() (err error) {
			apps[i], silent[i], err = t.poolsOf(ctx, name)
			if optional := region == "" && name != s.replica.Region; optional && silent[i] {
				return nil
			}
			return err
		})
	}
	addresses := func(r starling.IngressRoute) rpc.Pool {
		pools := make([]rpc.Pool, len(regions))
		for i := range pools {
			pools[i] = apps[i][r.App].Pools[r.Process]
			pools[i].Unconfirmed = pools[i].Unconfirmed || silent[i]
		}
		return ingress.Merge(pools)
	}
	return func(r starling.IngressRoute) rpc.Pool {
		if found := addresses(r); len(found.Addresses) > 0 {
			return found
		}
		return addresses(s.releasedRoute(r))
	}, g.Wait()
}

// releasedRoute returns a route with the process that had its name in the latest release. An applied spec may name one that does not run yet.
func (s *Service) releasedRoute(r starling.IngressRoute) starling.IngressRoute {
	if release, ok := s.replica.View().Release(r.App); ok {
		for _, old := range (&starling.App{Name: r.App, Deploy: release.Deploy}).Routes() {
			if old.Host == r.Host {
				return old
			}
		}
	}
	return r
}

func (s *Service) serveIngress(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.IngressPools, error) {
	apps, _, err := s.termOf(c.Term).poolsOf(ctx, s.replica.Region)
	return rpc.IngressPools{Apps: apps}, err
}

func (t *Term) regionPools(region string) *regionPools {
	entry, found := t.pools.Load(region)
	if apps := t.inherited.Regions[region]; !found {
		entry, _ = t.pools.LoadOrStore(region, &regionPools{apps: apps, inherited: maps.Clone(apps)})
	}
	return entry.(*regionPools)
}

// poolsOf returns a region's latest pools, and fails if there are none.
func (t *Term) poolsOf(ctx context.Context, region string) (_ map[string]rpc.AppPools, silent bool, err error) {
	r := t.regionPools(region)
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.now().Sub(r.askedAt) >= poolsMaxAge {
		ctx := context.WithoutCancel(ctx) // other callers share the result
		if region == t.s.replica.Region {
			err = t.collectPools(ctx, r)
		} else {
			err = t.askPools(ctx, region, r)
		}
		if r.askedAt = t.now(); err == nil {
			r.failingSince = time.Time{}
		} else if r.failingSince.IsZero() {
			r.failingSince = r.askedAt
			t.s.replica.Logger.Warn("cannot update the endpoints for the ingress", "of_region", region, "err", err)
		}
		r.told.Store(&toldPools{r.apps, r.askedAt})
	}
	silent = !r.failingSince.IsZero() && t.now().Sub(r.failingSince) >= silentAfter
	if r.apps == nil {
		return nil, silent, fmt.Errorf("the endpoints of region %s are not known yet: %w", region, starling.ErrUnavailable)
	}
	return r.apps, silent, nil
}

func (t *Term) askPools(ctx context.Context, region string, r *regionPools) error {
	ctx, cancel := context.WithTimeout(ctx, poolsWithin)
	defer cancel()
	said, err := rpc.RouteIngress.Call(ctx, &rpc.Client{HTTP: &http.Client{Transport: t.s.replica.Router.ToLeader(region)}}, rpc.None{})
	if err != nil {
		return err
	}
	v, apps := t.s.replica.View(), make(map[string]rpc.AppPools, len(said.Apps))
	for name, pools := range said.Apps {
		if apps[name] = pools; pools.Privacy != "" && pools.Privacy != v.PrivacyKey(name) { // until the regions agree on its rules
			apps[name] = r.apps[name]
		}
	}
	r.apps = apps
	return nil
}

// collectPools reads this region's endpoints. Cells are queried only for apps whose reports have changed. The first
// result must be complete; later, an app whose endpoints cannot be read keeps its pools.
func (t *Term) collectPools(ctx context.Context, r *regionPools) error {
	ctx, cancel := context.WithTimeout(ctx, AskWithin)
	defer cancel()
	v := t.s.replica.View()
	var goals []*starling.Goal
	for _, app := range v.Apps() {
		if goal, ok := v.Goal(app.Name); ok && len(app.HostsAt) > 0 {
			goals = append(goals, goal)
		}
	}
	if r.apps == nil && len(goals) > 0 && !t.state.Cells.KnownWithin(t.now(), silentAfter) {
		return errors.New("a cell has not reported to this leader yet")
	}
	lists, errs := make([]rpc.Endpoints, len(goals)), make([]error, len(goals))
	order := rand.Perm(len(goals)) // so that slow cells do not delay the same apps every time
	var wg sync.WaitGroup
	for share := range slices.Chunk(order, len(order)/maxAppsAtOnce+1) {
		wg.Go(func() {
			for _, i := range share {
				if errs[i] = ctx.Err(); errs[i] == nil {
					lists[i], errs[i] = t.endpoints(ctx, goals[i].App)
				}
			}
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil && r.apps == nil {
		return err
	}
	apps := make(map[string]rpc.AppPools, len(goals))
	for i, goal := range goals {
		name := goal.App
		if apps[name] = r.apps[name]; errs[i] != nil {
			continue
		}
		list := slices.Clone(lists[i].List)
		setListenAddresses(v, name, list)
		pools := ingress.Pools(list, ingress.Arriving(goal, t.now()))
		if before := r.inherited[name].Pools; lists[i].PartialIn != "" && len(before) > 0 {
			r.inherited[name] = rpc.AppPools{Pools: ingress.Inherit(pools, before)}
		} else {
			delete(r.inherited, name)
		}
		apps[name] = rpc.AppPools{Pools: pools, Privacy: v.PrivacyKey(name)}
	}
	r.apps = apps
	return nil
}
