package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

func (s *Service) History(f starling.DeploymentFilter) ([]starling.HistoryEntry, error) {
	v := s.replica.View()
	limit := f.Limit
	f.Limit = min(limit+1, raftfsm.MaxListed) // one more, to compare the last with
	ds, err := archive.Records(v.History(f))
	if err != nil {
		s.replica.Logger.Error("some archived deployments cannot be read", "err", err)
	}
	if _, ok := v.App(f.App); !ok && len(ds) == 0 { // of a deleted app it stays
		return nil, fmt.Errorf("app %.80q: %w", f.App, starling.ErrNotFound)
	}
	out, specs := []starling.HistoryEntry{}, s.newSpecComparer(v, ds...)
	judged := v.JudgedReleases(f.App, s.replica.StateTime())
	for i, d := range ds[:min(len(ds), limit)] {
		d = s.cfg.Deploy.WithImage(d)
		trial := raftfsm.TrialOf(d, judged)
		e := starling.HistoryEntry{
			ID: d.ID, Kind: d.Kind(), Actor: d.Actor, From: d.From, CreatedAt: d.CreatedAt, EndedAt: d.EndedAt, Phase: d.Phase, Reason: d.Reason,
			SHA: d.SHA, Ref: d.Ref, Branch: d.Branch, Image: d.Image, ImageDigest: d.ImageDigest, Artifact: d.Artifact, Generation: d.Generation, Release: d.Generation.Number(), RollbackOf: d.RollbackOf, Order: d.Order, Revision: d.Spec.Revision,
			Approval: d.Approval, ApprovedBy: d.ApprovedBy(), Commits: d.Commits, Promotion: d.Promotion, FailedWorker: d.FailedWorker(), RevertedBy: d.RevertedBy, Standing: s.standingOf(d).Brief(), Changes: []starling.FieldChange{},
			State: trial.State, Rejection: trial.Rejection,
		}
		if d.Repeats == "" && i+1 < len(ds) && raftfsm.DeploymentOwner(d).Same(raftfsm.DeploymentOwner(ds[i+1])) {
			e.Changes = specs.changes(ds[i+1], d)
		}
		out = append(out, e)
	}
	return out, nil
}

func (s *Service) Provenance(ctx context.Context, id string) (*starling.Provenance, error) {
	v := s.replica.View()
	d, ok := s.replica.FindDeployment(v, id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	p := &starling.Provenance{Deployment: d.ID, App: d.App, SHA: d.SHA}
	if d.Artifact.IsZero() {
		p.Problem = "it has no artifact"
		return p, nil
	}
	if a, ok := v.Artifact(d.Artifact); ok {
		p.Artifact = a
		if a.Built != nil && d.Spec.Build != nil && d.Image == "" {
			p.Command, p.Dockerfile = d.Spec.Build.Command, d.Spec.Build.Dockerfile
		}
		p.Cached = a.Built == nil || a.Built.Deployment != d.ID
	}
	ctx, cancel := context.WithTimeout(ctx, artifacts.ManifestWithin)
	defer cancel()
	envelope, err := s.cfg.Artifacts.ReadBlob(ctx, rpc.BlobRequest{Digest: d.Artifact, Manifest: true})
	if err == nil && s.cfg.SignedBy != nil {
		p.Signature, err = s.cfg.SignedBy(envelope, d.Artifact)
	}
	attestation, unproven := s.cfg.Artifacts.AttestationOf(d, envelope)
	if p.Attestation = attestation; err == nil {
		err = unproven
	}
	if attestation != nil {
		p.BaseImages, p.Engine = slices.Collect(strings.FieldsSeq(attestation.BaseImages)), attestation.Engine
	}
	switch {
	case err != nil:
		p.Problem = starling.Clip(err.Error(), starling.MaxReasonBytes)
	case p.Signature == nil:
		p.Problem = "this server does not check signatures"
	}
	return p, nil
}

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
