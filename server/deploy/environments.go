package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// Environments implements httpapi.Deploy. It reads this region's mirrored state, whereas a promotion queries the home regions.
func (s *Service) Environments(ctx context.Context, name string) ([]starling.EnvironmentStatus, error) {
	v := s.replica.View()
	app, known := v.App(name)
	if known && app.Environment != nil {
		name = app.Environment.Family
	}
	family := v.Family(name)
	if !known && len(family) == 0 {
		return nil, fmt.Errorf("app %.80q: %w", name, starling.ErrNotFound)
	}
	out, ancestry := make([]starling.EnvironmentStatus, len(family)), control.AncestryOf(v, family)
	var wg sync.WaitGroup
	for i, a := range family {
		e := &out[i]
		*e = starling.EnvironmentStatus{Environment: *a.Environment, App: a.Name, Home: a.Home}
		if rel, ok := v.Release(a.Name); ok {
			e.Release = new(summarizeRelease(rel))
			e.Release.Commit = ancestry.Commit(rel.SHA)
		}
		d, ok := v.UnderWay(a.Name)
		if !ok {
			d, ok = v.NextForApp(a.Name)
		}
		if ok {
			e.Pending, e.PendingPhase = d.ID, d.Phase
		}
		if i > 0 {
			if from, err := family.In(cmp.Or(e.PromoteFrom, family[i-1].Environment.Name)); err == nil { // fails if that environment was deleted
				e.Follows = from.Environment.Name
				e.Relation, e.Commits = ancestry.Relate(v, a.Name, from.Name)
			}
		}
		wg.Go(func() { e.Unproven = control.Unproven(v, a.Name, s.healthOf(ctx, v, a.Name)) })
	}
	wg.Wait()
	return out, nil
}

func summarizeRelease(r *starling.Release) starling.EnvironmentRelease {
	return starling.EnvironmentRelease{Number: r.Generation.Number(), Deployment: r.Deployment, SHA: r.SHA, Artifact: r.Artifact, At: r.At, Promotion: r.Promotion}
}

// healthOf queries an app's health in the regions that it targets.
func (s *Service) healthOf(ctx context.Context, v raftfsm.View, app string) map[string]rpc.Readiness {
	g, ok := v.Goal(app)
	if !ok {
		return nil
	}
	regions := s.targetedRegions(v, &g.Deploy)
	return s.ReadinessOf(ctx, regions, &rpc.ReadinessRequest{App: app, Targets: g.Deploy.Placement()})
}

// checkFamily rejects an app in two families, two apps for one environment, and a family with too many environments.
func (s *Service) checkFamily(app *starling.App) error {
	v, e := s.replica.View(), app.Environment
	if e == nil {
		return nil
	}
	if old, ok := v.App(app.Name); ok && old.Environment != nil && old.Environment.Family != e.Family { // names can collide: a-b plus c, and a plus b-c
		return fmt.Errorf("%w: app %s is environment %s of %s: choose another name", starling.ErrConflict, app.Name, old.Environment.Name, old.Environment.Family)
	}
	others := slices.DeleteFunc(v.Family(e.Family), func(a *starling.App) bool { return a.Name == app.Name })
	if twin, err := others.In(e.Name); err == nil {
		return starling.Advise(fmt.Errorf("%w: environment %s of %s already exists as app %s", starling.ErrConflict, e.Name, e.Family, twin.Name),
			"leave keep_name unchanged, or first run: starling app delete %s", twin.Name)
	}
	if len(others) >= starling.MaxEnvironments {
		return fmt.Errorf("%w: %s has %d environments: delete one", starling.ErrConflict, e.Family, len(others))
	}
	return nil
}
