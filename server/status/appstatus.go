package status

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/replica"
	"github.com/starlingdeploy/starling/server/rpcapi"
)

// countsFor is how long this server caches the regions' counts.
const countsFor = time.Second

// statusCache holds data shared between app status requests.
type statusCache struct {
	mu       sync.Mutex // held while querying the regions, for deploy.ReadinessWithin at most
	at       time.Time
	regions  []regionCounts
	archived map[string]*starling.DeploymentBrief // deployments of the newest releases, by ID: reading the archive is slow
}

type regionCounts struct {
	name string
	apps map[string]rpc.AppCount // nil: it did not answer
}

// AppStatuses implements httpapi.Status. It queries each region once, regardless of the number of apps.
func (s *Service) AppStatuses(ctx context.Context, app string) (*starling.AppStatusList, error) {
	b := &s.cache
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.replica.Now().Sub(b.at).Abs() >= countsFor {
		b.regions = s.countEverywhere(context.WithoutCancel(ctx)) // other requests share the result
		b.at = s.replica.Now()
	}
	v := s.replica.View()
	apps := v.Apps()
	b.archived = s.archivedReleases(v, apps, b.archived)
	if app != "" {
		a, ok := v.App(app)
		if !ok {
			return nil, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
		}
		apps = []*starling.App{a}
	}
	out := &starling.AppStatusList{Apps: make([]starling.AppStatus, len(apps)), Unheard: []string{}}
	for _, r := range b.regions {
		if r.apps == nil {
			out.Unheard = append(out.Unheard, r.name)
		}
	}
	active := activeByApp(v, app)
	for i, a := range apps {
		out.Apps[i] = b.status(v, a, active[a.Name])
		allHeard := !slices.ContainsFunc(out.Unheard, func(region string) bool { return !v.Excludes(a.Name, region) })
		out.Apps[i].Condition = control.ConditionOf(v, &out.Apps[i], allHeard)
	}
	return out, nil
}

// status returns an app's status without its Condition. active lists its unfinished deployments, newest first.
func (b *statusCache) status(v raftfsm.View, a *starling.App, active []*starling.Deployment) starling.AppStatus {
	st := starling.AppStatus{Name: a.Name, Home: a.Home, Environment: a.Environment, Regions: []starling.AppRegion{}}
	if rel, ok := v.Release(a.Name); ok {
		st.Release = b.archived[rel.Deployment]
		if d, ok := v.Deployment(rel.Deployment); ok {
			st.Release = briefOf(v, d)
		}
	}
	if len(active) > 0 {
		st.Next, st.Behind = briefOf(v, currentOrNext(active)), len(active)-1
	}
	if last := v.WithoutFormer(v.Deployments(starling.DeploymentFilter{App: a.Name, Limit: 1})); len(last) == 1 && last[0].Phase == starling.PhaseFailed {
		st.Failed = briefOf(v, last[0])
	}
	for _, r := range b.regions {
		n := r.apps[a.Name]
		if n.Machines+n.Absent > 0 {
			st.Regions = append(st.Regions, n.AppRegion)
		}
		if !n.AilingSince.IsZero() && (st.AilingSince.IsZero() || n.AilingSince.Before(st.AilingSince)) {
			st.AilingSince = n.AilingSince
		}
		if st.Next != nil && r.name == a.Home {
			st.Next.Frozen = n.Frozen
		}
	}
	return st
}

// currentOrNext returns the deployment that is running or next in the queue. active lists one app's deployments, newest first.
func currentOrNext(active []*starling.Deployment) *starling.Deployment {
	first := active[0]
	for _, d := range active {
		switch {
		case d.Phase != starling.PhaseQueued:
			return d
		case first.Paused && !d.Paused, first.Paused == d.Paused && d.Priority >= first.Priority:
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

func briefOf(v raftfsm.View, d *starling.Deployment) *starling.DeploymentBrief {
	return &starling.DeploymentBrief{
		ID: d.ID, Phase: d.Phase, PhaseAt: d.PhaseAt, Paused: d.Paused, Actor: d.Actor,
		SHA: d.SHA, Ref: d.Ref, Image: deploy.RecordedImage(v, d), Commit: deploy.RecordedCommit(v, d), Artifact: d.Artifact, RollbackOf: d.RollbackOf, Order: d.Order,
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
		out[id] = briefOf(v, d)
	}
	return out
}

func (s *Service) countEverywhere(ctx context.Context) []regionCounts {
	ctx, cancel := context.WithTimeout(ctx, deploy.ReadinessWithin)
	defer cancel()
	names := append(s.replica.OtherRegions(s.replica.View()), s.replica.Region)
	slices.Sort(names)
	out := make([]regionCounts, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			apps, err := s.countIn(ctx, name)
			if err != nil {
				s.replica.Logger.Debug("cannot query how a region's apps do", "other", name, "err", err)
				apps = nil
			}
			out[i] = regionCounts{name, apps}
		})
	}
	wg.Wait()
	return out
}

func (s *Service) countIn(ctx context.Context, region string) (map[string]rpc.AppCount, error) {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return t.State.AppCounts(s.replica.View(), t.Now())
	}
	return replica.CallLeader(ctx, s.replica, region, rpc.RouteAppCounts, rpc.None{})
}

func (s *Service) serveAppCounts(_ context.Context, c *rpcapi.Caller, _ rpc.None) (map[string]rpc.AppCount, error) {
	return c.Term.State.AppCounts(s.replica.View(), c.Term.Now())
}
