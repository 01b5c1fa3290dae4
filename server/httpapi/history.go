package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type (
	releasesRead struct {
		App string `path:"app"`
		Blocking
		Stale
		Consistent
		Readiness bool `query:"readiness" doc:"If true, also ask the regions which machines hold each release and how long a rollback would take"`
	}
	historyRead struct {
		App    string `path:"app"`
		Before string `query:"before" doc:"Continue the list after this deployment"`
		Limit  int    `query:"limit" doc:"Maximum number of results, 1 to 1000. Defaults to 100"`
		Stale
		Consistent
	}
	diffRead struct {
		App  string `path:"app"`
		From string `query:"from" doc:"ID or release number of the deployment to compare from"`
		To   string `query:"to" doc:"ID or release number of the deployment to compare to, which may be the earlier one"`
		Stale
	}
	provenanceRead struct {
		ID string `path:"id"`
		Stale
	}
)

func (a *api) registerHistory() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/history", id: "get-history",
		summary: "List an app's deployment history and changes, newest first",
		role:    starling.ACLViewer, place: atApp, consistent: true,
		demand: needsInspect((*api).onApp),
	}, a.history)
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/diff", id: "diff-deployments",
		summary: "Compare the settings and commits of two deployments", role: starling.ACLViewer, place: atApp,
		demand: needsInspect((*api).onApp),
	}, a.diff)
	register(a, route{
		method: http.MethodGet, path: "/v1/deployments/{id}/provenance", id: "get-provenance",
		summary: "Show who built and signed a deployment's artifact, and from which source", role: starling.ACLViewer, place: atDeployment,
		demand: needsInspect((*api).onDeploymentsApp),
	}, a.provenance)
}

func (a *api) history(ctx context.Context, in *historyRead) (*listPage[starling.HistoryEntry], error) {
	limit, err := deploymentsLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	f := starling.DeploymentFilter{App: in.App, Before: in.Before, Limit: limit}
	all, err := a.Status.History(f)
	if err != nil {
		return nil, err
	}
	more := len(all) == limit && len(a.visibleDeployments(ctx, starling.DeploymentFilter{App: in.App, Before: all[limit-1].ID, Limit: 1})) > 0
	return &listPage[starling.HistoryEntry]{a.State.Leader().Index, more, list(a.visibleHistory(ctx, f, all))}, nil
}

func (a *api) diff(ctx context.Context, in *diffRead) (*answer[*starling.DeploymentDiff], error) {
	for field, id := range map[string]string{"from": in.From, "to": in.To} {
		if id == "" {
			return nil, starling.Invalidf(field, "is missing: specify a deployment or release number from the app's history")
		}
	}
	if err := a.onDeployments(ctx, in.From, in.To); err != nil {
		return nil, err
	}
	d, err := a.Status.Diff(ctx, in.App, in.From, in.To)
	if err != nil {
		return nil, err
	}
	if err := a.onDeployments(ctx, d.From, d.To); err != nil { // a number may name a deployment of a deleted app
		return nil, err
	}
	return &answer[*starling.DeploymentDiff]{a.State.Leader().Index, d}, nil
}

func (a *api) provenance(ctx context.Context, in *provenanceRead) (*answer[*starling.Provenance], error) {
	p, err := a.Status.Provenance(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	return &answer[*starling.Provenance]{a.State.Leader().Index, a.visibleProvenance(ctx, p)}, nil
}
