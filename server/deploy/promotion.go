package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// carry makes a submission for an environment reuse an existing release, if it is a promotion or redeploys the
// running release with the current spec. In a promotion-only environment it rejects all other submissions.
func (s *Service) carry(ctx context.Context, v raftfsm.View, app *starling.App, sub *raftfsm.Submit) error {
	if sub.PromoteFrom != "" {
		return s.promote(ctx, v, app, sub)
	}
	e := app.Environment
	rel, ok := v.Release(app.Name)
	switch {
	case e == nil, sub.BuildOnly != nil && !sub.Artifact.IsZero(): // an artifact may be staged before its promotion
	case ok && (sub.Artifact == rel.Artifact || e.PromotionsOnly() && sub.SHA != "" && sub.SHA == rel.SHA):
		sub.SHA, sub.Artifact, sub.Carried = "", rel.Artifact, &raftfsm.Carried{SHA: rel.SHA, Promotion: rel.Promotion}
		if app.Deploy.Provenance == nil {
			return nil
		}
		envelopes, err := s.attestationsOf(ctx, rel)
		if err != nil {
			return err
		}
		return s.attestCarried(app, sub, &rpc.Proof{Attestations: envelopes, BuiltSHA: s.builtSHA(app, rel)})
	case e.PromotionsOnly():
		return promotionsOnly(e)
	}
	return nil
}

func promotionsOnly(e *starling.Environment) error {
	return starling.Advise(fmt.Errorf("%w: %s of %s only accepts promotions from %s", starling.ErrConflict, e.Name, e.Family, e.PromoteFrom),
		"deploy to %s, then: starling promote %s %s %s", e.PromoteFrom, e.Family, e.PromoteFrom, e.Name)
}

// promote fills in a submission with the proven release of its source environment.
func (s *Service) promote(ctx context.Context, v raftfsm.View, app *starling.App, sub *raftfsm.Submit) error {
	from, err := s.sourceOf(ctx, app, sub.PromoteFrom)
	if err != nil {
		return err
	}
	q := rpc.ProofRequest{App: from.Name, Attest: app.Deploy.Provenance != nil}
	if rel, ok := v.Release(app.Name); ok {
		q.Since = rel.SHA
	}
	var proof rpc.Proof
	if from.Home == s.replica.Region {
		proof, err = s.proof(ctx, q)
	} else { // the local mirror may not include a recent rollback
		proof, err = route.Call(ctx, s.replica.Router, from.Home, rpc.RouteProof, q)
	}
	rel := proof.Release
	switch {
	case err != nil:
		return fmt.Errorf("query region %s, the home of %s, for a promotable release: %w", from.Home, from.Name, err)
	case proof.Unproven != "":
		return starling.Advise(fmt.Errorf("%w: no release is ready to promote from %s: %s", starling.ErrConflict, sub.PromoteFrom, proof.Unproven),
			"promote once it is healthy there; see starling status --all --app %s for details", from.Name)
	case sub.SHA != "" && sub.SHA != rel.SHA, !sub.Artifact.IsZero() && sub.Artifact != rel.Artifact:
		return starling.Advise(fmt.Errorf("%w: %s runs a different release than expected: artifact %s, commit %.12s",
			starling.ErrConflict, sub.PromoteFrom, rel.Artifact.Short(), cmp.Or(rel.SHA, "none")), "promote that release, or deploy yours to %s first", sub.PromoteFrom)
	}
	mirrored := s.replica.WaitView(ctx, artifactWait, func(v raftfsm.View) bool {
		_, ok := v.Artifact(rel.Artifact)
		return ok
	})
	if !mirrored {
		return fmt.Errorf("region %s does not know about artifact %s yet: %w", s.replica.Region, rel.Artifact.Short(), starling.ErrUnavailable)
	}
	sub.SHA, sub.Artifact, sub.Carried = "", rel.Artifact, &raftfsm.Carried{
		SHA: rel.SHA, Commits: proof.Commits,
		Promotion: &starling.Promotion{Environment: sub.PromoteFrom, App: from.Name, Deployment: rel.Deployment, Release: rel.Number},
	}
	sub.From.Pusher, sub.From.PusherEmail = proof.PushedBy.Pusher, proof.PushedBy.PusherEmail
	if !q.Attest {
		return nil
	}
	return s.attestCarried(app, sub, &proof)
}

// sourceOf returns the app of an environment from which app may be promoted.
func (s *Service) sourceOf(ctx context.Context, app *starling.App, environment string) (from *starling.App, err error) {
	e := app.Environment
	if e == nil {
		return nil, starling.WithHint("promote_from", "add environment blocks to its app file", "app %s has no environments", app.Name)
	}
	s.replica.WaitView(ctx, route.MirrorWait, func(v raftfsm.View) bool {
		from, err = v.Family(e.Family).In(environment)
		return err == nil
	})
	switch {
	case err != nil:
		return nil, err
	case from.Environment.Order >= e.Order:
		return nil, starling.WithHint("promote_from", "releases are promoted in the order of the app file: specify the source environment first", "%s does not come before %s", environment, e.Name)
	case e.PromotionsOnly() && e.PromoteFrom != environment:
		return nil, promotionsOnly(e)
	}
	return from, nil
}

// attestCarried attaches an attestation that matches the submission's commit and satisfies the app's provenance policy.
func (s *Service) attestCarried(app *starling.App, sub *raftfsm.Submit, proof *rpc.Proof) error {
	why := errors.New("no worker has attested to building it from this commit")
	var earlier *starling.Attestation
	for _, envelope := range proof.Attestations {
		a, err := s.cfg.VerifyAttestation([]byte(envelope), sub.Artifact)
		if err != nil {
			why = err
		} else if a.SHA == sub.Carried.SHA || a.SHA == proof.BuiltSHA {
			if why = artifacts.Meets(app, a); why == nil {
				sub.Attested, sub.Attestation = sub.Artifact, envelope
				return nil
			}
		} else if proof.MayBeReused && artifacts.Meets(app, a) == nil {
			earlier = cmp.Or(earlier, a)
		}
	}
	if earlier != nil { // no accepted signer has compared the two commits, so the release names the attested one
		sub.Attested, sub.Attestation, sub.Carried.SHA = sub.Artifact, earlier.Envelope, earlier.SHA
		return nil
	}
	return starling.Advise(fmt.Errorf("%w: app %s requires provenance for artifact %s: %w", starling.ErrConflict, app.Name, sub.Artifact.Short(), why),
		"require the same provenance in the environment that builds, and deploy the commit there again")
}

// builtSHA returns rpc.Proof.BuiltSHA for a release of an app.
func (s *Service) builtSHA(app *starling.App, rel *starling.Release) string {
	if own := rel.Deploy.Attestation; own != "" && len(app.Source.PathList()) > 0 {
		if a, err := s.cfg.VerifyAttestation([]byte(own), rel.Artifact); err == nil { // attestCarried reports the error
			return a.SHA
		}
	}
	return rel.SHA
}

// attestationsOf returns this region's attestation envelopes for a release, starting with the one stored in the release.
func (s *Service) attestationsOf(ctx context.Context, rel *starling.Release) (envelopes []string, err error) {
	all, err := s.cfg.Artifacts.Attestations(ctx, rel.Artifact)
	if own := rel.Deploy.Attestation; own != "" {
		envelopes, err = []string{own}, nil // usable even if the caches are unavailable
	}
	for _, a := range all {
		envelopes = append(envelopes, a.Envelope)
	}
	return envelopes, err
}

// proof returns the promotable release of an app whose home is this region. The result reflects all previously
// acknowledged writes.
func (s *Service) proof(ctx context.Context, q rpc.ProofRequest) (out rpc.Proof, err error) {
	said := s.healthOf(ctx, s.replica.View(), q.App)
	if err := s.replica.Confirm(ctx); err != nil {
		return out, err
	}
	v := s.replica.View()
	app, ok := v.App(q.App)
	rel, released := v.Release(q.App)
	switch {
	case !ok || app.Environment == nil:
		return out, fmt.Errorf("environment of app %.80q: %w", q.App, starling.ErrNotFound)
	case app.Home != s.replica.Region || app.Moving():
		return out, fmt.Errorf("the home region of app %s is changing: %w", q.App, starling.ErrUnavailable)
	case released && len(said) == 0: // as just after an election
		return out, fmt.Errorf("no region has reported machine health for app %s: %w", q.App, starling.ErrUnavailable)
	}
	if out.Unproven = control.Unproven(v, q.App, said); out.Unproven != "" {
		return out, nil
	}
	out.Release, out.Commits = summarizeRelease(rel), control.AncestryOf(v, v.Family(app.Environment.Family)).Between(q.Since, rel.SHA)
	out.PushedBy = s.pusherOf(v, app, rel.SHA, rel.Artifact)
	if q.Attest {
		out.BuiltSHA, out.MayBeReused = s.builtSHA(app, rel), len(app.Source.PathList()) > 0
		out.Attestations, err = s.attestationsOf(ctx, rel)
	}
	return out, err
}

func (s *Service) serveProof(ctx context.Context, _ *rpcapi.Caller, q rpc.ProofRequest) (rpc.Proof, error) {
	return s.proof(ctx, q)
}

// planCarried does for a plan what carry does for a submission.
func (s *Service) planCarried(ctx context.Context, v raftfsm.View, app *starling.App, req *starling.PlanRequest) (*raftfsm.Carried, error) {
	if req.PromoteFrom == "" && req.SHA == "" && req.Ref == "" && req.Image == "" && req.Artifact.IsZero() {
		return nil, nil
	}
	sub := raftfsm.Submit{SHA: req.SHA, Ref: req.Ref, Artifact: req.Artifact, PromoteFrom: req.PromoteFrom}
	err := s.carry(ctx, v, app, &sub)
	req.SHA, req.Artifact = sub.SHA, sub.Artifact
	return sub.Carried, err
}

// sourceRollbackWarnings warns approvers if a promotion's source environment has since been rolled back.
func sourceRollbackWarnings(v raftfsm.View, d *starling.Deployment) []string {
	p := d.Promotion
	if p == nil || d.Phase.Terminal() {
		return nil
	}
	rel, ok := v.Release(p.App)
	if !ok || rel.Artifact == d.Artifact || rel.Generation.Number() < p.Release || rel.Restores.IsZero() || rel.Restores.Number() >= p.Release {
		return nil
	}
	return []string{fmt.Sprintf("%s was rolled back from this release after it was promoted, by deployment %s", p.Environment, rel.Deployment)}
}
