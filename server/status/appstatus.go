package status

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// countsFor is how long this server caches the regions' counts.
const countsFor = time.Second

// maxAppsCountedTogether is the number of apps up to which the status of one uses the cached counts of all.
const maxAppsCountedTogether = 32

// statusCache holds data shared between app status requests.
type statusCache struct {
	mu       sync.Mutex // held while querying the regions, for deploy.ReadinessWithin at most
	at       time.Time
	index    uint64 // of the state when the regions were queried
	regions  []control.RegionAnswer
	archived map[string]*starling.DeploymentBrief // deployments of the newest releases, by ID: reading the archive is slow
}

// AppStatuses implements httpapi.Status. It queries each region once, regardless of the number of apps.
func (s *Service) AppStatuses(ctx context.Context, app string) (*starling.AppStatusList, error) {
	if app != "" && s.replica.View().CountApps() > maxAppsCountedTogether {
		return s.statusOfOne(ctx, app)
	}
	b, index := &s.cache, s.replica.View().Index()
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.replica.Now().Sub(b.at).Abs() >= countsFor || b.index < index { // earlier counts may predate the goal
		b.index = s.replica.View().Index()
		b.regions = s.queryRegions(context.WithoutCancel(ctx), countQuery{}) // other requests share the result
		b.at = s.replica.Now()
	}
	v := s.replica.View()
	b.archived = s.archivedReleases(v, v.Apps(), b.archived)
	return s.merge(v, app, b)
}

// statusOfOne asks the regions about only one app. A silent region keeps its last answer about all.
func (s *Service) statusOfOne(ctx context.Context, app string) (*starling.AppStatusList, error) {
	ctx, cancel := context.WithTimeout(ctx, deploy.ReadinessWithin)
	defer cancel()
	own, began := statusCache{regions: s.last.of(s.regionNames())}, s.replica.Now()
	var wg sync.WaitGroup
	for i := range own.regions {
		wg.Go(func() {
			r := &own.regions[i]
			apps, err := s.countIn(ctx, r.Region, countQuery{app: app})
			if r.Silent = err != nil; !r.Silent { // the status names silent regions
				r.Apps, r.At = apps, began
			}
		})
	}
	wg.Wait()
	v := s.replica.View()
	if a, ok := v.App(app); ok {
		own.archived = s.archivedReleases(v, []*starling.App{a}, nil)
	}
	return s.merge(v, app, &own)
}

func (s *Service) merge(v raftfsm.View, app string, b *statusCache) (*starling.AppStatusList, error) {
	if _, ok := v.App(app); app != "" && !ok {
		return nil, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	out := control.MergeStatus(v, app, b.regions, s.replica.Now())
	active := activeByApp(v, app)
	for i := range out.Apps {
		s.addDeployments(v, &out.Apps[i], active[out.Apps[i].Name], b)
		addTraffic(v, &out.Apps[i], b.regions)
	}
	return out, nil
}

// addDeployments adds the summaries of an app's deployments. active lists the unfinished ones, newest first.
func (s *Service) addDeployments(v raftfsm.View, st *starling.AppStatus, active []*starling.Deployment, b *statusCache) {
	if rel, ok := v.Release(st.Name); ok {
		st.Release = b.archived[rel.Deployment]
		if d, ok := v.Deployment(rel.Deployment); ok {
			st.Release = s.briefOf(v, d)
		}
	}
	if len(active) > 0 {
		st.Next, st.Behind = s.briefOf(v, currentOrNext(active)), len(active)-1
	}
	last := lastDeployment(v, st.Name)
	if last != nil && last.Phase == starling.PhaseFailed {
		st.Failed = s.briefOf(v, last)
	}
	st.GaveUp = s.gaveUp(v, st.Name, st.Condition == starling.ConditionAiling, last)
	for _, r := range b.regions {
		if st.Next != nil && r.Region == st.Home && !r.Silent {
			count := r.Apps[st.Name]
			if st.Next.Frozen = count.Frozen; count.Next == st.Next.ID {
				st.Waits = count.Waits
			}
		}
	}
}

// lastDeployment returns an app's newest deployment that is not a skipped push, or nil.
func lastDeployment(v raftfsm.View, app string) *starling.Deployment {
	for _, d := range v.WithoutFormer(v.Deployments(starling.DeploymentFilter{App: app, Limit: deploy.MaxLookBack})) {
		if d.EndCause() != starling.CauseUnrelatedPush {
			return d
		}
	}
	return nil
}

// currentOrNext returns the deployment that is running or next in the queue. active lists one app's deployments, newest first.
func currentOrNext(active []*starling.Deployment) *starling.Deployment {
	first := active[0]
	for _, d := range active {
		switch aside := func(d *starling.Deployment) bool { return d.Paused || d.PassedBy != "" }; {
		case d.Phase != starling.PhaseQueued && d.PassedBy == "":
			return d
		case aside(first) && !aside(d), aside(first) == aside(d) && d.Priority >= first.Priority:
			first = d
		}
	}
	return first
}

func activeByApp(v raftfsm.View, app string) map[string][]*starling.Deployment {
	out := map[string][]*starling.Deployment{}
	for f := (starling.DeploymentFilter{App: app, Active: true}); ; {
		page := v.Deployments(f)
		for _, d := range page {
			out[d.App], f.Before = append(out[d.App], d), d.ID
		}
		if len(page) < raftfsm.MaxListed {
			return out
		}
	}
}

func (s *Service) briefOf(v raftfsm.View, d *starling.Deployment) *starling.DeploymentBrief {
	d = s.cfg.Deploy.WithImage(d)
	return &starling.DeploymentBrief{
		ID: d.ID, Kind: d.Kind(), Phase: d.Phase, PhaseAt: d.PhaseAt, Paused: d.Paused, Actor: d.Actor, Container: d.Spec.Deploy.Container != nil,
		SHA: d.SHA, Ref: d.Ref, Branch: d.Branch, Image: d.Image, ImageDigest: d.ImageDigest, Commit: deploy.RecordedCommit(v, d), Artifact: d.Artifact, RollbackOf: d.RollbackOf, Order: d.Order,
		WatchedUntil: s.watchedUntil(v, d), RollbackReason: rollbackReason(d), Suspicion: s.suspicion(d), Standing: s.standingOf(d).Brief(),
	}
}

// archivedReleases summarizes the apps' newest releases whose deployments have been archived or pruned.
func (s *Service) archivedReleases(v raftfsm.View, apps []*starling.App, known map[string]*starling.DeploymentBrief) map[string]*starling.DeploymentBrief {
	out := map[string]*starling.DeploymentBrief{}
	for _, a := range apps {
		rel, ok := v.Release(a.Name)
		if !ok {
			continue
		}
		id := rel.Deployment
		if _, ok := v.Deployment(id); ok {
			continue
		}
		if out[id] = known[id]; out[id] != nil {
			continue
		}
		d, ok := s.replica.FindDeployment(v, id)
		if !ok {
			d = &starling.Deployment{ID: id, Phase: starling.PhaseSucceeded, PhaseAt: rel.At, SHA: rel.SHA, Artifact: rel.Artifact}
		}
		out[id] = s.briefOf(v, d)
	}
	return out
}

// countIn returns a region's counts.
func (s *Service) countIn(ctx context.Context, region string, q countQuery) (map[string]rpc.AppCount, error) {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return s.count(t, q)
	}
	if q.app != "" {
		return replica.CallLeader(ctx, s.replica, region, rpc.RouteAppCounts.WithQuery(url.Values{"app": {q.app}}), rpc.None{})
	}
	return s.fetchCounts(ctx, region, q.shared)
}

func (s *Service) serveAppCounts(_ context.Context, c *rpcapi.Caller, _ rpc.None) (map[string]rpc.AppCount, error) {
	return s.count(c.Term, countQuery{app: c.Query.Get("app"), shared: c.Query.Get("shared") == "true"})
}
