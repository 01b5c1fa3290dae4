package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeRefResolve names the command RefResolve.
const TypeRefResolve Type = "deployment.resolve"

// RefResolve gives a queued deployment of a ref the existing build of its commit. The last two fields are as in Submit.
type RefResolve struct {
	ID          string          `json:"id"`
	SHA         string          `json:"sha"`
	Attested    starling.Digest `json:"attested,omitzero"`
	Attestation string          `json:"attestation,omitempty"`
}

func (t *tx) refResolve(p *RefResolve) (Result, error) {
	r, err := t.homed(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if d.Phase != starling.PhaseQueued || d.Ref == "" || d.SHA != "" || d.IsBuild() {
		return Result{}, fmt.Errorf("%w: deployment %s is not waiting for its ref", starling.ErrConflict, d.ID)
	}
	if err := t.submitCommit(&d, p.SHA); err != nil {
		return Result{}, err
	}
	if err := attest(&d, &d.Spec, &Submit{Attested: p.Attested, Attestation: p.Attestation}); err != nil || d.Artifact.IsZero() {
		return Result{}, fmt.Errorf("%w: commit %.12s has no usable build", starling.ErrConflict, p.SHA)
	}
	d.Commits = t.commitsOfKept(&d.Spec, &d)
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// submitRef makes d build the commit that ref points to when a worker fetches it. sha, if set, is the provisional
// commit until then.
func (t *tx) submitRef(d *starling.Deployment, sha, ref string) error {
	if d.Spec.Build == nil {
		return starling.Invalidf("ref", "app %s has no build block: deploy an artifact, or add one", d.App)
	}
	d.SHA, d.Ref = sha, ref
	return nil
}

// beyond reports whether a worker cannot build a deployment, because it is out of service, its version is too old, or it is not one of the
// app's signers. Only the leader knows the tags and tools of workers, so a job with build.workers or a Dockerfile is
// leased only where it was picked.
func (t *tx) beyond(p *JobLease, id string) bool {
	d := t.deployment(id).rec
	if t.drainingWorker(p.Worker) != nil || (d.Spec.SelectsWorkers() || d.Spec.BuildsDockerfile()) && p.Deployment != id {
		return true
	}
	return p.NoRefs && d.NeedsNewWorker() || !p.Images && d.Spec.UsesImageSettings() || !d.MayBeBuiltBy(p.Worker)
}

// found records in d the commit that its worker resolved.
func found(d *starling.Deployment, sha string) error {
	switch {
	case sha != "":
		if err := starling.CheckSHA(sha); err != nil {
			return err
		}
		if d.Ref == "" {
			d.Ref = d.SHA // the id of a tag
		}
		d.SHA = sha
	case d.SHA == "":
		return starling.Invalidf("sha", "is missing: the worker must report which commit %s resolves to", d.Ref)
	}
	return nil
}
