package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// sign returns the signed envelope of a manifest, and this build's attestation. The envelope also includes the
// attestations of earlier builds that produced the same artifact.
func (w *Worker) sign(ctx context.Context, manifest []byte, b *artifact.Build) (envelope, attestation []byte, err error) {
	if b == nil || w.cfg.SignBuild == nil || w.cfg.Artifacts == nil {
		envelope, err = w.cfg.Sign(manifest)
		return envelope, nil, err
	}
	b.Artifact, b.EndedAt = starling.DigestOf(manifest), w.clock.now()
	if envelope, attestation, err = w.cfg.SignBuild(manifest, b); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runningWithin)
	defer cancel()
	old, err := w.cfg.Artifacts.Manifest(ctx, b.Artifact)
	if err != nil && !errors.Is(err, starling.ErrNotFound) { // an unreachable cache must not fail the build
		w.log.Warn("cannot look for the provenance of earlier builds", "artifact", b.Artifact, "err", err)
	}
	if envelope, err = artifact.Inherit(envelope, old); err != nil {
		return nil, nil, fmt.Errorf("keeping earlier provenance: %w", err)
	}
	return envelope, attestation, nil
}

// acceptedStatements returns the provenance in an envelope that is valid and meets the app's demand, newest first.
func (w *Worker) acceptedStatements(app *starling.App, d starling.Digest, envelope []byte) (accepted []*starling.Attestation, err error) {
	if w.cfg.VerifyAttestation == nil {
		return nil, nil
	}
	all, err := artifact.Attestations(envelope)
	if err != nil {
		return nil, err
	}
	for _, raw := range all {
		switch a, err := w.cfg.VerifyAttestation(raw, d); {
		case err != nil:
			w.log.Warn("ignoring a provenance statement", "artifact", d, "err", err)
		case app.Deploy.Provenance == nil, !a.Past && app.Deploy.Provenance.Check(app.Name, a) == nil:
			accepted = append(accepted, a)
		}
	}
	return accepted, nil
}
