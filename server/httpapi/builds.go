package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type buildsRead struct {
	App string `path:"app"`
}

func (a *api) registerBuilds() {
	register(a, route{
		method: http.MethodPost, path: "/v1/builds", id: "submit-build", summary: "Build, replicate and optionally stage a release without deploying it",
		role: starling.ACLDeployer, place: atSubmitted, body: starling.BuildRequest{}, keyed: true,
		demand: needsAct(starling.ActDeploy, withSource((*api).onAppInBody)),
	}, a.submitBuild)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/builds", id: "list-builds", summary: "List an app's builds and the regions that hold them, newest first",
		role: starling.ACLViewer, place: atApp,
		demand: needsInspect((*api).onApp),
	}, a.listBuilds)
}

func (a *api) submitBuild(ctx context.Context, in *submitWrite) (*created[deploymentDoc], error) {
	c := callOf(ctx)
	var r starling.BuildRequest
	if err := decode(c.body, &r); err != nil {
		return nil, err
	}
	r.IdempotencyKey, r.From = in.Key, c.from
	r.SHA, r.Ref = commitOf(r.SHA, r.Ref)
	if err := cmp.Or(checkKey(in.Key), r.Validate()); err != nil {
		return nil, err
	}
	d, isNew, err := a.Deploy.Build(ctx, c.actor, r)
	if err != nil {
		return nil, err
	}
	return a.submitted(ctx, d, isNew), nil
}

func (a *api) listBuilds(ctx context.Context, in *buildsRead) (*answer[[]starling.BuildStatus], error) {
	if _, ok := a.State.App(in.App); !ok {
		return nil, noApp(in.App)
	}
	all, err := a.Deploy.Builds(ctx, in.App)
	if err != nil {
		return nil, err
	}
	return &answer[[]starling.BuildStatus]{a.State.Leader().Index, list(all)}, nil
}
