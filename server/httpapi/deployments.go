package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// deploymentDoc is a deployment as programs outside rely on it: fields that a record
// leaves out while they are empty are always there.
type deploymentDoc struct {
	*starling.Deployment
	SHA      string             `json:"sha"`
	Artifact starling.Digest    `json:"artifact"`
	Reason   string             `json:"reason"`
	Regions  []starling.Placing `json:"regions" nullable:"false"`
	// Timeline is what has happened so far, in order of time.
	Timeline []starling.Moment  `json:"timeline" nullable:"false"`
	Overhead *starling.Overhead `json:"overhead,omitempty"`
	Release  uint64             `json:"release,omitempty"` // the number of its generation

	Standing starling.DeploymentStanding `json:"standing,omitzero"`
	Kind     starling.DeploymentKind     `json:"kind" doc:"What it does: deploy, rollback, restart, stop, start, delete, build or catch_up. Later releases may add values"`
}

func document(d *starling.Deployment) deploymentDoc {
	d = new(*d.Masked())
	d.Timings = d.Took()
	return deploymentDoc{d, d.SHA, d.Artifact, d.Reason, list(d.Regions), d.Timeline(), d.Overhead(), d.Generation.Number(), d.Standing().Brief(), d.Kind()}
}

type (
	deploymentList struct {
		Blocking
		App    string `query:"app" doc:"Filter by app"`
		Active bool   `query:"active" doc:"Only return unfinished deployments"`
		Brief  bool   `query:"brief" doc:"Omit the build settings and the environment variables"`
		Before string `query:"before" doc:"Continue the list after this deployment"`
		Limit  int    `query:"limit" doc:"Maximum number of results, 1 to 1000. Defaults to 100"`
		Consistent
	}
	deploymentRead struct {
		ID string `path:"id"`
		Blocking
		Stale
		Consistent
	}
	deploymentAct struct {
		ID string `path:"id"`
	}
	whyRead struct {
		ID      string `path:"id"`
		Machine string `query:"machine" doc:"Also ask this machine how it received the artifact, chunk by chunk"`
		Region  string `query:"region" doc:"Region of the machine, if several regions have a machine with that name"`
		Stale
	}
	cellsRead struct {
		ID     string `path:"id"`
		Region string `query:"region" doc:"Filter cells by region"`
		Stale
	}
	curveRead struct {
		ID string `path:"id"`
		Stale
	}
	submitWrite struct {
		Key string `header:"Idempotency-Key" doc:"Makes the request safe to retry; at most 128 bytes"`
	}
)

func (a *api) registerDeployments() {
	a.registerBuilds()
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments", id: "list-deployments", summary: "List deployments, newest first",
		role: starling.ACLViewer, consistent: true,
		demand: needsRead(),
	}, a.listDeployments)
	register(a, route{
		method: http.MethodPost, path: "/v1/deployments", id: "submit", summary: "Deploy a commit, an image or an artifact",
		role: starling.ACLDeployer, place: atSubmitted, body: starling.Submission{}, keyed: true,
		demand: needsAct(starling.ActDeploy, withSource((*api).toSubmit)),
	}, a.submit)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}", id: "get-deployment", summary: "Show a deployment",
		role: starling.ACLViewer, place: atDeployment, consistent: true,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.getDeployment)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/logs", id: "get-build-log", summary: "Read or follow a deployment's build and hook logs",
		role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.readLog)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/why", id: "explain-deployment", summary: "Explain what a deployment is waiting for, where its bytes came from, and a machine's bottleneck",
		role: starling.ACLViewer, place: atDeployment, anywhere: true,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.why)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/cells", id: "list-deployment-cells", summary: "Show an active deployment's progress in each cell",
		role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.deploymentCells)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/curve", id: "get-deployment-curve", summary: "Show the artifact's distribution over time, while the home region's leader has it in memory",
		role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, func(ctx context.Context, in *curveRead) (*answer[[]starling.CurvePoint], error) {
		points, err := a.Status.DeploymentCurve(ctx, in.ID)
		if err != nil {
			return nil, err
		}
		return &answer[[]starling.CurvePoint]{a.State.Leader().Index, list(points)}, nil
	})
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/out-of-order", id: "get-out-of-order", summary: "Show whether a deployment replaces a newer commit, or is replaced by an older one",
		role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, func(ctx context.Context, in *deploymentAct) (*answer[[]starling.OutOfOrder], error) {
		found, err := a.Deploy.OutOfOrder(ctx, in.ID)
		if err != nil {
			return nil, err
		}
		return &answer[[]starling.OutOfOrder]{a.State.Leader().Index, list(found)}, nil
	})
	for action, needed := range map[starling.Action]struct {
		role starling.ACLRole
		act  starling.Act
	}{
		starling.ActionCancel:  {starling.ACLDeployer, starling.ActDeploy},
		starling.ActionPause:   {starling.ACLApprover, starling.ActApprove},
		starling.ActionResume:  {starling.ACLApprover, starling.ActApprove},
		starling.ActionPromote: {starling.ACLApprover, starling.ActApprove},
		starling.ActionAbort:   {starling.ACLDeployer, starling.ActDeploy},
	} {
		register(a, route{
			method: http.MethodPost, path: "/v1/deployments/{id}/" + string(action), id: string(action) + "-deployment",
			summary: string(action) + " a deployment", role: needed.role, place: atDeployment, body: starling.ActionOptions{},
			keyed:  action != starling.ActionPromote, // the others are harmless twice by themselves
			demand: needsAct(needed.act, (*api).onDeployment),
		}, func(ctx context.Context, in *deploymentAct) (*answer[deploymentDoc], error) {
			return a.act(ctx, in.ID, action)
		})
	}
}

func (a *api) listDeployments(ctx context.Context, in *deploymentList) (*listPage[deploymentDoc], error) {
	limit, err := deploymentsLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	docs := []deploymentDoc{}
	next := starling.DeploymentFilter{App: in.App, Active: in.Active, Limit: 1}
	for _, d := range a.visibleDeployments(ctx, starling.DeploymentFilter{App: in.App, Active: in.Active, Before: in.Before, Limit: limit}) {
		next.Before = d.ID
		if d = a.Deploy.WithImage(d); in.Brief {
			d = new(*d)
			d.Spec.Build, d.Spec.Deploy.Env = nil, nil
		}
		docs = append(docs, document(d))
	}
	more := len(docs) == limit && len(a.visibleDeployments(ctx, next)) > 0
	return &listPage[deploymentDoc]{index, more, docs}, nil
}

// deploymentsLimit is how many deployments a list has of which a caller wants so many; 0: it
// does not say.
func deploymentsLimit(wanted int) (int, error) {
	switch {
	case wanted == 0:
		return defDeploymentsList, nil
	case wanted < 0 || wanted > maxDeploymentsList:
		return 0, starling.Invalidf("limit", "%d is not between 1 and %d", wanted, maxDeploymentsList)
	}
	return wanted, nil
}

func (a *api) getDeployment(ctx context.Context, in *deploymentRead) (*answer[deploymentDoc], error) {
	index, err := a.block(ctx, in.Blocking)
	if err != nil {
		return nil, err
	}
	d, ok := a.State.Deployment(in.ID)
	if !ok {
		return nil, noDeployment(in.ID)
	}
	return &answer[deploymentDoc]{index, document(a.Deploy.Describe(ctx, d))}, nil
}

func noDeployment(id string) error {
	return fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
}

// checkKey checks an idempotency key, by the name of its header.
func checkKey(key string) error { return starling.CheckIdempotencyKey("Idempotency-Key", key) }

func (a *api) submit(ctx context.Context, in *submitWrite) (*created[deploymentDoc], error) {
	c := callOf(ctx)
	var s starling.Submission
	if err := decode(c.body, &s); err != nil {
		return nil, err
	}
	s.IdempotencyKey, s.From = in.Key, c.from
	s.SHA, s.Ref = commitOf(s.SHA, s.Ref)
	if err := checkKey(in.Key); err != nil {
		return nil, err
	}
	if err := s.Validate(); err != nil {
		return nil, err
	}
	d, isNew, err := a.Deploy.Submit(ctx, c.actor, s)
	if err != nil {
		return nil, err
	}
	return a.submitted(ctx, d, isNew), nil
}

// submitted answers 201 to a new deployment and 200 to one that the same key made before.
func (a *api) submitted(ctx context.Context, d *starling.Deployment, isNew bool) *created[deploymentDoc] {
	status := http.StatusOK
	if isNew {
		status = http.StatusCreated
	}
	return &created[deploymentDoc]{status, "/v1/deployments/" + d.ID, document(a.Deploy.Describe(ctx, d))}
}

func (a *api) act(ctx context.Context, id string, action starling.Action) (*answer[deploymentDoc], error) {
	c := callOf(ctx)
	var o starling.ActionOptions
	if err := decode(c.body, &o); err != nil {
		return nil, err
	}
	d, err := a.Deploy.Act(ctx, c.actor, id, action, o)
	if err != nil {
		return nil, err
	}
	return &answer[deploymentDoc]{a.State.Leader().Index, document(a.Deploy.WithImage(d))}, nil
}

func (a *api) why(ctx context.Context, in *whyRead) (*answer[*starling.Why], error) {
	for field, name := range map[string]string{"machine": in.Machine, "region": in.Region} {
		if name == "" {
			continue
		}
		if err := starling.CheckName(field, name); err != nil {
			return nil, err
		}
	}
	if in.Region != "" && in.Machine == "" {
		return nil, starling.Invalidf("machine", "is missing: region can only be used together with machine")
	}
	w, err := a.Status.Why(ctx, in.ID, in.Machine, in.Region)
	if err != nil {
		return nil, err
	}
	if len(visible(ctx, a, []string{w.App}, func(app string) string { return app })) == 0 {
		w.Output = nil // a deployment may keep earlier labels, but logs follow the app's current ones
	}
	return &answer[*starling.Why]{a.State.Leader().Index, w}, nil
}

func (a *api) deploymentCells(ctx context.Context, in *cellsRead) (*answer[[]starling.CellProgress], error) {
	if in.Region != "" {
		if err := starling.CheckName("region", in.Region); err != nil {
			return nil, err
		}
	}
	cells, err := a.Fleet.DeploymentCells(ctx, in.ID, in.Region)
	if err != nil {
		return nil, err
	}
	return &answer[[]starling.CellProgress]{a.State.Leader().Index, cells}, nil
}
