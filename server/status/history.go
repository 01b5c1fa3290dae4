package status

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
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
