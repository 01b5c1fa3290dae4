package appio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/ingress"
)

// Limits on endpoint queries across regions.
const (
	endpointsPoll          = 5 * time.Second        // duration of a long poll while a region's list is unchanged
	endpointsRetry         = 250 * time.Millisecond // delay after a failed query
	maxCachedEndpointLists = 10 * rpc.MaxCellApps   // cached lists per server, one for each region and app
	endpointsCoalesce      = 50 * time.Millisecond  // window for coalescing changes in several regions
)

// endpointCache caches each region's last reported endpoints. Entries do not expire, because the apps of an
// unreachable region may still be serving.
type endpointCache struct {
	mu  sync.Mutex
	all map[endpointKey]*cachedEndpoints
}

type endpointKey struct{ region, app string }

type cachedEndpoints struct {
	rpc.Endpoints
	usedAt  time.Time
	heardAt time.Time
}

func (t *endpointCache) get(k endpointKey, now time.Time) (rpc.Endpoints, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.all[k]
	if l == nil {
		return rpc.Endpoints{}, false
	}
	l.usedAt = now
	return l.Endpoints, true
}

// stale returns the cached list of a silent region, with its age in every entry.
func (t *endpointCache) stale(k endpointKey) (rpc.Endpoints, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.all[k]
	if l == nil {
		return rpc.Endpoints{}, false
	}
	out := l.Endpoints
	out.List = slices.Clone(out.List)
	for i := range out.List {
		out.List[i].StaleSince = cmp.Or(out.List[i].StaleSince, l.heardAt.UTC())
	}
	return out, true
}

// confirm records that a region still has the list with the given index.
func (t *endpointCache) confirm(k endpointKey, index uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.all[k]; l != nil && l.Index == index {
		l.heardAt = now
	}
}

func (t *endpointCache) put(k endpointKey, e rpc.Endpoints, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = map[endpointKey]*cachedEndpoints{}
	}
	if t.all[k] == nil && len(t.all) >= maxCachedEndpointLists {
		delete(t.all, slices.MinFunc(slices.Collect(maps.Keys(t.all)), func(a, b endpointKey) int {
			return cmp.Or(t.all[a].usedAt.Compare(t.all[b].usedAt), cmp.Compare(a.region, b.region), cmp.Compare(a.app, b.app))
		}))
	}
	t.all[k] = &cachedEndpoints{e, now, now}
}

func (s *Service) Endpoints(ctx context.Context, app, region string, index uint64, wait time.Duration) (starling.EndpointList, error) {
	v := s.replica.View()
	if _, ok := v.App(app); !ok {
		return starling.EndpointList{}, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	regions := s.replica.LiveRegions(v)
	if region != "" {
		if !slices.Contains(regions, region) {
			return starling.EndpointList{}, fmt.Errorf("region %.80q: %w", region, starling.ErrNotFound)
		}
		return s.awaitEndpoints(ctx, app, []string{region}, index, wait)
	}
	out, err := s.awaitEndpoints(ctx, app, regions, index, wait)
	for _, name := range s.replica.OtherRegions(v) {
		if v.Lost(name) && !v.Excludes(app, name) {
			out.Lost = append(out.Lost, name)
		}
	}
	return out, err
}

func (s *Service) awaitEndpoints(ctx context.Context, app string, regions []string, index uint64, wait time.Duration) (starling.EndpointList, error) {
	out, said, err := s.endpointsOf(ctx, app, regions)
	if err != nil || out.Index != index || wait <= 0 {
		return out, err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var wg sync.WaitGroup
	for i, name := range regions {
		wg.Go(func() {
			if s.awaitRegion(waiting, endpointKey{name, app}, said[i].Index) {
				_ = retry.Sleep(waiting, endpointsCoalesce) // cancellation is harmless
				cancel()
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return out, ctx.Err()
	}
	out, _, err = s.endpointsOf(ctx, app, regions)
	return out, err
}

// awaitRegion returns true once the index of a region's list differs from index, and false when ctx ends.
func (s *Service) awaitRegion(ctx context.Context, k endpointKey, index uint64) bool {
	for ctx.Err() == nil {
		if now, ok := s.told.get(k, s.replica.Now()); ok && now.Index != index {
			return true // another request has updated the cache
		}
		now, err := s.endpointsIn(ctx, k, endpointsPoll)
		switch {
		case err != nil:
			_ = retry.Sleep(ctx, endpointsRetry) // the loop condition handles cancellation
		case now.Index != index:
			return true
		}
	}
	return false
}

// endpointsOf queries regions and merges their endpoints. It uses the cached list of a region that does not respond.
func (s *Service) endpointsOf(ctx context.Context, app string, regions []string) (out starling.EndpointList, said []rpc.Endpoints, err error) {
	ctx, cancel := context.WithTimeout(ctx, AskWithin)
	defer cancel()
	said = make([]rpc.Endpoints, len(regions))
	errs := make([]error, len(regions))
	var wg sync.WaitGroup
	for i, name := range regions {
		wg.Go(func() {
			k := endpointKey{name, app}
			if said[i], errs[i] = s.endpointsIn(ctx, k, 0); errs[i] != nil {
				if before, ok := s.told.stale(k); ok {
					said[i], errs[i] = before, nil
				}
			}
		})
	}
	wg.Wait()
	out.List = []starling.Endpoint{}
	for i, name := range regions {
		if errs[i] != nil {
			out.Silent = append(out.Silent, name)
			continue
		}
		out.Index += said[i].Index
		out.List = append(out.List, said[i].List...)
	}
	if len(out.Silent) == len(regions) {
		return out, said, errors.Join(errs...)
	}
	setListenAddresses(s.replica.View(), app, out.List)
	out.List = ingress.Choose(out.List)
	return out, said, nil
}

// endpointsIn long-polls one region, which responds when its list differs from the cached one, or after wait.
func (s *Service) endpointsIn(ctx context.Context, k endpointKey, wait time.Duration) (rpc.Endpoints, error) {
	before, _ := s.told.get(k, s.replica.Now())
	var out rpc.Endpoints
	var err error
	if t := s.leaderTerm(); t != nil && k.region == s.replica.Region {
		out, err = t.AwaitEndpoints(ctx, k.app, before.Index, wait)
	} else {
		client := rpc.Client{HTTP: &http.Client{Transport: s.replica.Router.ToLeader(k.region)}}
		out, err = client.Endpoints(ctx, k.app, before.Index, wait)
	}
	switch err := cmp.Or(err, checkPrivacy(k.app, out.Privacy, s.replica.View().PrivacyKey(k.app))); {
	case err != nil:
		return rpc.Endpoints{}, err
	case out.Same:
		s.told.confirm(k, before.Index, s.replica.Now())
		return before, nil
	case out.PartialIn != "" && out.PartialIn != before.PartialIn && len(out.List) == 0 && len(before.List) > 0: // the caller keeps the previous leader's list
		return rpc.Endpoints{}, fmt.Errorf("the leader of region %s has not heard from the app's machines: %w", k.region, starling.ErrUnavailable)
	}
	out.List = out.List[:min(len(out.List), starling.MaxEndpoints)]
	s.told.put(k, out, s.replica.Now())
	return out, nil
}
