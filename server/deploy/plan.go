package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/ingress"
)

// Plan implements httpapi.Deploy: what a submission would do. A spec that comes with it
// is read as if it had been applied before.
func (s *Service) Plan(ctx context.Context, req starling.PlanRequest) (*starling.Plan, error) {
	v := s.replica.View()
	app, known := v.App(req.App)
	switch {
	case req.Spec != nil:
		spec := *req.Spec
		if spec.Home == "" && known {
			spec.Home = app.Home
		}
		if spec.Deploy.RecordDefaults(nil); known {
			spec.Deploy.RecordDefaults(&app.Deploy)
			spec.Revision, spec.Epoch, spec.Line = app.Revision, app.Epoch, app.Line
			spec.ID, spec.FirstHome, spec.DeletedAt = app.ID, app.FirstHome, app.DeletedAt
		}
		app = &spec
	case !known:
		return nil, fmt.Errorf("app %.80q: %w", req.App, starling.ErrNotFound)
	}
	carried, err := s.planCarried(ctx, v, app, &req)
	if err != nil {
		return nil, err
	}
	v = s.replica.View() // with the artifact that a promotion has waited for
	if err := checkPlanned(v, app, &req); err != nil {
		return nil, err
	}
	d := &starling.Deployment{
		App: app.Name, Home: app.Home, SHA: req.SHA, Ref: req.Ref, Artifact: req.Artifact, Priority: req.Priority, Spec: *app,
		Phase: starling.PhaseQueued, Image: req.Image,
	}
	carried.Into(d)
	if d.Home == "" {
		d.Home = s.replica.Region
	}
	image, err := s.resolvePlanned(ctx, v, d, &req)
	if err != nil {
		return nil, err
	}
	if app.Home == "" || app.Home == s.replica.Region {
		if d.Spec.Deploy.SecretVersions, err = v.SecretVersions(&d.Spec); err != nil {
			return nil, err
		}
	}
	s.setRegions(v, d)
	copies, warnings := s.planCopies(ctx, v, d, req.SHA != "" || req.Image != "")
	p := decidedOf(v, d)
	p.Copies, p.ImageInfo = copies, image
	s.fillPlan(ctx, v, d, p)
	p.Warnings = append(p.Warnings, warnings...)
	if app.Deploy.HasHosts() {
		for _, w := range ingress.ClaimsOf(v.Apps()).Warnings(app, v.PrivacyKey) {
			p.Warnings = append(p.Warnings, w.Text+": "+w.Hint)
		}
	}
	return p, nil
}

// resolvePlanned sets d's artifact if it exists already. It returns the requested image, if that was inspected.
func (s *Service) resolvePlanned(ctx context.Context, v raftfsm.View, d *starling.Deployment, req *starling.PlanRequest) (*starling.ImageInfo, error) {
	applied, known := v.App(d.App)
	switch rel, ok := v.Release(d.App); {
	case req.Image != "":
		return s.inspectPlanned(ctx, v, d)
	case req.SHA != "":
		if a, ok := reusable(v, &d.Spec, req.SHA); ok && known {
			if changed, _ := s.tagsChanged(ctx, applied, req.SHA, a.Digest); !changed { // the submission checks again, and warns
				d.Artifact = a.Digest
			}
		}
	case req.Ref != "": // which commit that is a worker finds out
	case req.Artifact.IsZero() && ok: // the release that runs, with the present spec
		d.SHA, d.Artifact = rel.SHA, rel.Artifact
	}
	return nil, nil
}

func checkPlanned(v raftfsm.View, app *starling.App, req *starling.PlanRequest) error {
	switch {
	case (req.SHA != "" || req.Ref != "") && app.Build == nil:
		return starling.Invalidf("sha", "app %s has no build block: plan with an artifact, or add one", app.Name)
	case req.SHA != "" || req.Ref != "" || req.Artifact.IsZero():
		return nil
	}
	if _, ok := v.Artifact(req.Artifact); !ok {
		return v.ExplainMissing(req.App, fmt.Errorf("artifact %s: push it first: %w", req.Artifact, starling.ErrNotFound))
	}
	return nil
}

// DeploymentPlan implements httpapi.Deploy: what a deployment does, or what it did.
func (s *Service) DeploymentPlan(ctx context.Context, id string) (*starling.Plan, error) {
	d, ok := s.replica.Deployment(id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	v := s.replica.View()
	p := decidedOf(v, d)
	s.fillPlan(ctx, v, d, p)
	return p, nil
}

// Approve implements httpapi.Deploy. Without a plan's hash it counts only as long as the
// spec is that of the submission, so that nobody lets through what they cannot have seen.
func (s *Service) Approve(ctx context.Context, actor, id string, plan starling.Digest) (*starling.Deployment, error) {
	return s.approve(ctx, actor, raftfsm.Approve{ID: id, Plan: plan})
}

func (s *Service) Emergency(ctx context.Context, actor, id string, plan starling.Digest, reason string) (*starling.Deployment, error) {
	return s.approve(ctx, actor, raftfsm.Approve{ID: id, Plan: plan, Emergency: reason})
}

func (s *Service) approve(ctx context.Context, actor string, approve raftfsm.Approve) (*starling.Deployment, error) {
	v, id := s.replica.View(), approve.ID
	if d, ok := v.Deployment(id); ok && d.Phase == starling.PhaseAwaitingApproval && d.Home == s.replica.Region {
		now := decidedOf(v, d)
		if approve.Emergency != "" {
			approve.Plan = cmp.Or(approve.Plan, now.ID)
		}
		if err := mayApprove(d, now, approve.Plan); err != nil {
			return nil, err
		}
		if !approve.Plan.IsZero() {
			approve.Revision, approve.Previous = now.Revision, now.Previous.Generation
		}
		if err := s.unfrozen(id); err != nil {
			return nil, err
		}
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeApprove, approve)
	if err != nil {
		return nil, err
	}
	return res.Deployment, nil
}

func mayApprove(d *starling.Deployment, now *starling.Plan, plan starling.Digest) error {
	stale := &starling.StaleError{Field: "plan", Hint: fmt.Sprintf("review it (GET /v1/deployments/%[1]s/plan, starling approve %[1]s) and approve its hash: starling approve %[1]s --plan %[2]s", d.ID, now.ID)}
	switch {
	case plan == now.ID:
		return nil
	case !plan.IsZero():
		stale.Detail = fmt.Sprintf("the plan of deployment %s differs from the one that was shown, %s: %s", d.ID, plan, whatChanged(d, now))
	case d.Spec.Deploy.Strategy.ApprovalPlan, d.Spec.Deploy.Strategy.Approvers != nil:
		stale.Detail = fmt.Sprintf("an approval for app %s must include the hash of the plan that was shown", d.App)
	case !now.ChangedTo.IsZero():
		stale.Detail = fmt.Sprintf("the plan of deployment %s has changed since it was submitted: %s", d.ID, whatChanged(d, now))
	default:
		return nil
	}
	return stale
}

func whatChanged(d *starling.Deployment, now *starling.Plan) string {
	if !now.ChangedTo.IsZero() {
		return fmt.Sprintf("the spec of app %s was changed; this deployment still uses revision %d, the app is at %d", d.App, d.Spec.Revision, now.Revision)
	}
	return fmt.Sprintf("it deploys artifact %s with spec revision %d after release %d", d.Artifact.Short(), d.Spec.Revision, now.Previous.Generation.Number())
}

// inOrder lists the regions that take part as the strategy rolls them out.
func inOrder(d *starling.Deployment) []starling.Placing {
	s := &d.Spec.Deploy.Strategy
	out := d.AffectedRegions()
	slices.SortStableFunc(out, func(a, b starling.Placing) int { return cmp.Compare(s.GroupOf(a.Name), s.GroupOf(b.Name)) })
	return out
}

// previousRelease returns the release that d replaces or has replaced, or nil.
func previousRelease(v raftfsm.View, d *starling.Deployment) *starling.Release {
	for _, rel := range v.Releases(d.App) {
		if !d.Phase.Terminal() || rel.Generation.Compare(d.Generation) < 0 {
			return rel
		}
	}
	return nil
}

// decidedOf is the part of a deployment's plan that its hash covers.
func decidedOf(v raftfsm.View, d *starling.Deployment) *starling.Plan {
	p := &starling.Plan{
		App: d.App, SHA: d.SHA, Ref: d.Ref, Artifact: d.Artifact, Spec: d.Spec.SpecDigest(),
		Deployment: d.ID, Home: d.Home, Strategy: d.Spec.Deploy.Strategy, Revision: d.Spec.Revision, User: d.Spec.Deploy.User,
		Container: d.Spec.Deploy.Container != nil,
		Switches:  d.Spec.Deploy.SwitchPlans(),
		Promotion: d.Promotion,
	}
	if app, ok := v.App(d.App); ok && d.ID != "" {
		p.Revision = app.Revision
		if app.Revision != d.Spec.Revision {
			if now := app.SpecDigest(); now != p.Spec || d.RollbackOf != "" {
				p.ChangedTo = now
			}
		}
	}
	if rel := previousRelease(v, d); rel != nil {
		p.Previous = starling.PlanRelease{Artifact: rel.Artifact, Generation: rel.Generation, SHA: rel.SHA, Deployment: rel.Deployment}
	}
	for _, r := range inOrder(d) {
		p.Regions = append(p.Regions, starling.PlanRegion{Name: r.Name, Machines: -1, Placed: r.Placed})
	}
	p.ID = p.Hash()
	return p
}
