package artifacts

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Attestations returns the attestations of the builds that produced an artifact, newest first. It omits those that
// cannot be verified.
func (s *Store) Attestations(ctx context.Context, d starling.Digest) ([]*starling.Attestation, error) {
	ctx, cancel := context.WithTimeout(ctx, ManifestWithin)
	defer cancel()
	envelope, err := s.ReadBlob(ctx, rpc.BlobRequest{Digest: d, Manifest: true})
	if err != nil {
		return nil, fmt.Errorf("provenance of %s: %w", d, err)
	}
	return s.attestationsIn(envelope, d)
}

func (s *Store) attestationsIn(envelope []byte, d starling.Digest) (out []*starling.Attestation, err error) {
	all, err := artifact.Attestations(envelope)
	if err != nil {
		return nil, fmt.Errorf("provenance of %s: %w", d, err)
	}
	for _, raw := range all {
		a, err := s.cfg.VerifyAttestation(raw, d)
		if err != nil {
			s.replica.Logger.Warn("ignoring a provenance statement", "artifact", d, "err", err)
			continue
		}
		out = append(out, a)
	}
	return out, nil
}

// AttestationOf returns the attestation that was sent to a deployment's machines. Otherwise it searches the
// artifact's envelope for that of the deployment's own build, then for the newest of its commit. It returns nil if
// there is none.
func (s *Store) AttestationOf(d *starling.Deployment, envelope []byte) (*starling.Attestation, error) {
	if shown := d.Spec.Deploy.Attestation; shown != "" {
		return s.cfg.VerifyAttestation([]byte(shown), d.Artifact)
	}
	if envelope == nil || s.cfg.VerifyAttestation == nil {
		return nil, nil
	}
	all, err := s.attestationsIn(envelope, d.Artifact)
	i := slices.IndexFunc(all, func(a *starling.Attestation) bool { return a.Deployment == d.ID })
	if i < 0 {
		i = slices.IndexFunc(all, func(a *starling.Attestation) bool { return a.SHA == d.SHA })
	}
	if i < 0 && d.Spec.BuildsDockerfile() { // source.paths reused another commit's build, whose statement names the base images
		i = slices.IndexFunc(all, func(a *starling.Attestation) bool { return len(a.BaseImages) > 0 })
	}
	if i < 0 {
		return nil, err
	}
	return all[i], nil
}

// Meets returns an error if an attestation does not satisfy an app's provenance policy for a new release.
func Meets(app *starling.App, a *starling.Attestation) error {
	if a.Past {
		return fmt.Errorf("%s signed it under a retired CA or a revoked authority", a.Signer)
	}
	return app.Deploy.Provenance.Check(app.Name, a)
}

// FindAttestation attaches the attestation that the app requires to a submission whose artifact already exists. If
// there is none, a submitted commit is rebuilt and a submitted artifact is rejected.
func (s *Store) FindAttestation(ctx context.Context, v raftfsm.View, sub *raftfsm.Submit) error {
	app, ok := v.App(sub.App)
	if !ok || app.Deploy.Provenance == nil || sub.Ref != "" || sub.Carried != nil {
		return nil
	}
	built, ok := v.Artifact(sub.Artifact)
	if sub.SHA != "" {
		built, ok = v.ArtifactByBuildKey(app.BuildKey(sub.SHA))
	}
	if !ok {
		return nil
	}
	all, err := s.Attestations(ctx, built.Digest)
	if err != nil && (sub.SHA == "" || !errors.Is(err, starling.ErrNotFound)) {
		return err
	}
	why := errors.New("no worker has signed provenance for it")
	for _, a := range all {
		if why = Meets(app, a); why == nil && (sub.SHA == "" || a.SHA == sub.SHA) {
			sub.Attested, sub.Attestation = built.Digest, a.Envelope
			return nil
		}
	}
	if sub.SHA != "" {
		return nil
	}
	return starling.Advise(fmt.Errorf("%w: app %s requires provenance for artifact %s: %w", starling.ErrConflict, app.Name, built.Digest.Short(), why),
		"deploy a commit, or change deploy.provenance in the app's file")
}

// TakeAttestation verifies a worker's attestation against the app's provenance policy, if it has one, and adds it to done.
func (s *Store) TakeAttestation(done *raftfsm.JobComplete, attestation string) error {
	d, ok := s.replica.View().Deployment(done.ID)
	if !ok || d.Spec.Deploy.Provenance == nil {
		return nil
	}
	a, err := s.cfg.VerifyAttestation([]byte(attestation), done.Artifact.Digest)
	if err == nil {
		err = Meets(&d.Spec, a)
	}
	if err != nil {
		return starling.Invalidf("attestation", "app %s requires provenance: %v", d.App, err)
	}
	done.Attestation = attestation
	return nil
}

// signPushed signs the manifest of a pushed artifact. It preserves the attestations of earlier builds of the same artifact.
func (s *Store) signPushed(ctx context.Context, d starling.Digest, manifest []byte) ([]byte, error) {
	envelope, err := s.cfg.Sign(manifest)
	if err != nil {
		return nil, asServersFault(err)
	}
	if _, known := s.Artifact(d); !known {
		return envelope, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ManifestWithin)
	defer cancel()
	old, err := s.cfg.Blobs.Manifest(ctx, d)
	if err != nil && !errors.Is(err, starling.ErrNotFound) { // not fatal: a push must be able to restore a lost artifact
		s.replica.Logger.Warn("failed to look up the provenance of earlier builds", "artifact", d, "err", err)
	}
	return artifact.Inherit(envelope, old)
}
