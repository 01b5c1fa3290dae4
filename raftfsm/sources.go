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
	if app, ok := (View{reader: t.reader}).App(d.App); ok && t.meta.Level >= levelRefCommits { // d.Spec lacks the kept builds
		d.Commits = t.commitsOfKept(app, &d)
	}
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

// cannotBuild reports whether a deployment must not be leased to a worker: the worker is out of service, is not one of the
// app's signers, or is unable to build it according to a stored lease. Only the leader knows the tags and tools of workers, so a job with build.workers or a Dockerfile is
// leased only where it was picked.
func (t *tx) cannotBuild(p *JobLease, id string) bool {
	d := t.deployment(id).rec
	if t.drainingWorker(p.Worker) != nil || (d.Spec.SelectsWorkers() || d.Spec.BuildsDockerfile()) && p.Deployment != id {
		return true
	}
	return p.NoRefs && d.NeedsNewWorker() || !p.Images && d.Spec.UsesImageSettings() || !d.MayBeBuiltBy(p.Worker)
}

// recordCommit records in d the commit that its worker resolved.
func recordCommit(d *starling.Deployment, sha string) error {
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

// submitImage makes d wait for a worker, which imports the image.
func submitImage(d *starling.Deployment, image string) error {
	d.Image = image
	return d.Spec.CheckImage(image)
}

// commitForGoal returns sha, except in the replay of a log whose goals did not have it.
func (t *tx) commitForGoal(sha string) string {
	if t.meta.Level < levelReuse {
		return ""
	}
	return sha
}

// attest applies the app's current provenance requirement to a submission. The leader has already looked up the
// attestation, and machines verify it.
func attest(d *starling.Deployment, app *starling.App, p *Submit) error {
	spec := &d.Spec.Deploy
	spec.Provenance = app.Deploy.Provenance
	switch {
	case spec.Provenance == nil:
		spec.Attestation = ""
	case d.Artifact.IsZero(), spec.Attestation != "": // the build will produce an attestation, or the release has one
	case p.Attested == d.Artifact:
		spec.Attestation = p.Attestation
	case d.CacheHit:
		d.Artifact, d.CacheHit, d.Sandboxed = starling.Digest{}, false, false // it is built again
	default:
		return starling.Advise(fmt.Errorf("%w: app %s requires provenance, and this release predates that requirement", starling.ErrConflict, d.App),
			"deploy its commit, or: starling deploy %s --artifact %s", d.App, d.Artifact)
	}
	return nil
}

// Carried is the metadata that a deployment inherits from an earlier release of its artifact. Several commits can
// produce the same artifact, and its record names only the first.
type Carried struct {
	SHA       string              `json:"sha,omitempty"`
	Promotion *starling.Promotion `json:"promotion,omitempty"`
	Commits   *starling.CommitLog `json:"commits,omitempty"`
}

// Into copies the metadata to d. c may be nil.
func (c *Carried) Into(d *starling.Deployment) {
	if c != nil {
		d.SHA, d.Promotion, d.Commits = c.SHA, c.Promotion, c.Commits
	}
}

// Family returns the environments of a family.
func (v View) Family(name string) starling.Family {
	return starling.FamilyOf(records(scan[starling.App](v.reader, tableApps, byFamily, strKey(name))), name)
}
