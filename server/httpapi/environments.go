package httpapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type familyRead struct {
	App string `path:"app" doc:"Name of the app family, or of one of its apps"`
	Stale
}

type appNamed struct {
	App string `path:"app"`
}

func (a *api) registerEnvironments() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/environments", id: "list-environments",
		summary: "Show what each environment of an app runs, and the commits between them",
		role:    starling.ACLViewer, place: atLeader, anywhere: true,
		demand: needsRead(),
	}, func(ctx context.Context, in *familyRead) (*answer[[]starling.EnvironmentStatus], error) {
		all, err := a.Deploy.Environments(ctx, in.App)
		return &answer[[]starling.EnvironmentStatus]{a.State.Leader().Index, visible(ctx, a, all, func(e starling.EnvironmentStatus) string { return e.App })}, err
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/check", id: "check-app", summary: "Validate an app without changing anything",
		role: starling.ACLDeployer, place: atApplied, body: starling.App{}, reads: true, status: http.StatusNoContent,
		demand: needsSpecChange(),
	}, func(ctx context.Context, in *appNamed) (*struct{}, error) {
		if err := a.checkReplacement(callOf(ctx).body, in.App, false); err != nil {
			return nil, err
		}
		app, err := a.readApp(callOf(ctx).body, in.App)
		if err != nil {
			return nil, err
		}
		return &struct{}{}, a.Deploy.CheckApp(ctx, app)
	})
}

// environmentHome returns the home region in a request body, if the app is an environment. Environments of one app
// file may have different homes.
func environmentHome(body []byte) string {
	var app struct {
		Home        string    `json:"home"`
		Environment *struct{} `json:"environment"`
	}
	if json.Unmarshal(body, &app) != nil || app.Environment == nil {
		return ""
	}
	return app.Home
}
