package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
