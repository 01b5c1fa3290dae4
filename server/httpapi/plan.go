package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type (
	planAsk struct {
		App     string `path:"app"`
		Commits bool   `query:"commits" doc:"If true, also have a worker compare the commit with that of the previous release. Needs the right to deploy"`
	}
	rollbackPlanRead struct {
		App       string `path:"app"`
		To        uint64 `query:"to" doc:"Release number; 0 selects the release before the current one"`
		SkipHooks bool   `query:"skip_hooks" doc:"As in a rollback"`
		AtOnce    bool   `query:"at_once" doc:"As in a rollback"`
		Secrets   string `query:"secrets" doc:"As in a rollback"`
	}
	deploymentPlanRead struct {
		ID      string `path:"id"`
		Commits bool   `query:"commits" doc:"If true, also have a worker compare the commit with that of the previous release"`
	}
	planRead struct {
		ID string `path:"id"`
	}
)

// approvalBody names what was approved.
type approvalBody struct {
	Plan starling.Digest `json:"plan,omitzero" doc:"Hash of the reviewed plan. If omitted, the deployment can be approved only if its plan has not changed since submission"`
}

func (a *api) registerPlans() {
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/plan", id: "plan-app", summary: "Show what a submission would do, without changing anything",
		role: starling.ACLViewer, place: atApplied, body: starling.PlanRequest{}, reads: true,
		demand: needsInspect(withSource((*api).onLiveApp)),
	}, a.plan)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/rollback", id: "plan-rollback", summary: "Show which release, settings and secrets a rollback would restore",
		role: starling.ACLViewer, place: atApp,
		demand: needsInspect((*api).onApp),
	}, a.rollbackPlan)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/plan", id: "get-plan", summary: "Show a deployment's plan, and the hash needed to approve it",
		role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.deploymentPlan)
	register(a, route{
		method: http.MethodPost, path: "/v1/deployments/{id}/approve", id: "approve-deployment",
		summary: "Approve a deployment by the hash of its plan",
		role:    starling.ACLApprover, place: atDeployment, body: approvalBody{},
		demand: needsAct(starling.ActApprove, (*api).toApprove),
	}, a.approve)
}

func (a *api) plan(ctx context.Context, in *planAsk) (*answer[*starling.Plan], error) {
	var req starling.PlanRequest
	if err := decode(callOf(ctx).body, &req); err != nil {
		return nil, err
	}
	req.App = in.App
	req.SHA, req.Ref = commitOf(req.SHA, req.Ref)
	if err := checkPlanRequest(in.App, &req, callOf(ctx).body); err != nil {
		return nil, err
	}
	if token := callOf(ctx).token; token != nil && (req.Image != "" || in.Commits) { // a worker will use the app's credentials
		if err := a.decide(token, a.subject(req.App).To(starling.ActDeploy)); err != nil {
			return nil, err
		}
	}
	if req.Spec != nil {
		if err := a.unmask(req.Spec); err != nil {
			return nil, err
		}
	}
	p, err := a.Deploy.Plan(ctx, req)
	if err != nil {
		return nil, err
	}
	if in.Commits {
		p.Commits = a.Jobs.PlannedCommits(ctx, p)
	}
	return &answer[*starling.Plan]{a.State.Leader().Index, p}, nil
}

func checkPlanRequest(app string, req *starling.PlanRequest, body []byte) error {
	if err := cmp.Or(starling.CheckName("app", app), starling.CheckPromotion(req.PromoteFrom, req.Ref)); err != nil {
		return err
	}
	switch {
	case req.SHA != "" && req.Ref != "":
		return starling.Invalidf("ref", "cannot be combined with a commit: specify one of the two, or neither")
	case (req.SHA != "" || req.Ref != "") && !req.Artifact.IsZero() && req.PromoteFrom == "":
		return starling.Invalidf("artifact", "cannot be combined with a commit: specify one of the two, or neither")
	case req.Priority < 0 || req.Priority > starling.MaxPriority:
		return starling.Invalidf("priority", "%d is not between 0 and %d", req.Priority, starling.MaxPriority)
	case req.SHA != "":
		if err := starling.CheckSHA(req.SHA); err != nil {
			return err
		}
	case starling.IsSHA(req.Ref):
		req.SHA, req.Ref = req.Ref, ""
	case req.Ref != "":
		if err := starling.CheckRef(req.Ref); err != nil {
			return err
		}
	}
	if req.Image != "" {
		sub := starling.Submission{App: app, Image: req.Image, SHA: req.SHA, Ref: req.Ref, Artifact: req.Artifact, PromoteFrom: req.PromoteFrom}
		if err := sub.Validate(); err != nil {
			return err
		}
	}
	if req.Spec == nil {
		return nil
	}
	if req.Spec.Name == "" {
		req.Spec.Name = app
	}
	if req.Spec.Name != app {
		return starling.Invalidf("spec.name", "is %.80q, but the path says %.80q", req.Spec.Name, app)
	}
	fillDefaults(req.Spec, specIn(body))
	return req.Spec.Admit()
}

func (a *api) deploymentPlan(ctx context.Context, in *deploymentPlanRead) (*answer[*starling.Plan], error) {
	p, err := a.Deploy.DeploymentPlan(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	if in.Commits {
		p.Commits = a.Jobs.PlannedCommits(ctx, p)
	}
	return &answer[*starling.Plan]{a.State.Leader().Index, p}, nil
}

func (a *api) rollbackPlan(ctx context.Context, in *rollbackPlanRead) (*answer[*starling.RollbackPlan], error) {
	p, err := a.Deploy.RollbackPlan(ctx, in.App, starling.RollbackOptions{To: in.To, SkipHooks: in.SkipHooks, AtOnce: in.AtOnce, Secrets: starling.RollbackSecrets(in.Secrets)})
	if err != nil {
		return nil, err
	}
	return &answer[*starling.RollbackPlan]{a.State.Leader().Index, p}, nil
}

func (a *api) approve(ctx context.Context, in *planRead) (*answer[deploymentDoc], error) {
	c := callOf(ctx)
	var body approvalBody
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	d, err := a.Deploy.Approve(ctx, c.actor, in.ID, body.Plan)
	if err != nil {
		return nil, err
	}
	return &answer[deploymentDoc]{a.State.Leader().Index, document(a.Deploy.WithImage(d))}, nil
}
