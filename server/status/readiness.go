package status

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/deploy"
)

func (s *Service) Readiness(ctx context.Context, app string) ([]starling.ReleaseStatus, error) {
	v := s.replica.View()
	a, ok := v.App(app)
	if !ok {
		return nil, fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	releases := v.JudgedReleases(app, s.replica.StateTime())
	q := &rpc.ReadinessRequest{App: app, Targets: a.Deploy.Placement()}
	g, running := v.Goal(app)
	if running {
		q.Targets = g.Deploy.Placement()
	}
	for _, r := range releases {
		if !slices.Contains(q.Artifacts, r.Artifact) && len(q.Artifacts) < rpc.MaxReadinessArtifacts {
			q.Artifacts = append(q.Artifacts, r.Artifact)
		}
	}
	names := s.cfg.Deploy.RunningRegions(v, app)
	var said map[string]rpc.Readiness
	var wg sync.WaitGroup
	wg.Go(func() { said = s.cfg.Deploy.ReadinessOf(ctx, names, q) })
	copies := s.cfg.Deploy.ReleaseCopies(ctx, v, a)
	wg.Wait()
	before := control.PastOf(v, app)
	out := []starling.ReleaseStatus{}
	current := false
	for _, r := range releases {
		one := &starling.Readiness{Copies: copies[r.Generation]}
		if running && !current && g.Artifact == r.Artifact { // the newest of several with the same
			one.Current, current = true, true
		}
		for _, name := range names {
			h := regionHolding(name, said, r.Artifact)
			h.Placed = h.Placed && deploy.MayBeCached(one.Copies, name)
			one.Regions = append(one.Regions, h)
			one.Machines, one.Held = one.Machines+max(0, h.Machines), one.Held+h.Held
		}
		one.Share = share(one.Held, one.Machines)
		one.RollbackMS, one.Basis = before.Rollback(one)
		one.RollbackMS, one.Basis = control.WithHealthWindow(one.RollbackMS, one.Basis, &r.Deploy)
		one.RollbackMS, one.Basis = before.WithCopies(one)
		status := starling.ReleaseStatus{Release: *r, Number: r.Generation.Number(), Readiness: one}
		if r.Deploy.Container != nil {
			if d, ok := s.replica.FindDeployment(v, r.Deployment); ok {
				d = s.cfg.Deploy.WithImage(d)
				status.Image, status.ImageDigest = d.Image, d.ImageDigest
			}
		}
		out = append(out, status)
	}
	return out, nil
}

func regionHolding(region string, said map[string]rpc.Readiness, artifact starling.Digest) starling.RegionHolding {
	h := starling.RegionHolding{Name: region, Machines: -1}
	if a, ok := said[region]; ok {
		h.Machines, h.Held, h.Placed = a.Machines, max(0, min(a.Held[artifact.String()], a.Machines)), slices.Contains(a.Placed, artifact)
		h.Share = share(h.Held, h.Machines)
	}
	return h
}

func share(part, all int) float64 {
	if all <= 0 {
		return 1
	}
	return float64(part) / float64(all)
}
