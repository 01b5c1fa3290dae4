package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type pendingRead struct {
	App string `path:"app"`
}

func (a *api) registerPendingSettings() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/pending-settings", id: "list-pending-settings",
		summary: "Name the applied settings that an app's newest release does not have",
		role:    starling.ACLViewer, demand: needsInspect((*api).onApp),
	}, func(_ context.Context, in *pendingRead) (*answer[[]string], error) {
		v, fields := a.State.View(), []string{}
		app, ok := v.App(in.App)
		if !ok {
			return nil, fmt.Errorf("app %.80q: %w", in.App, starling.ErrNotFound)
		}
		if rel, ok := v.Release(in.App); ok && rel.Deploy.Targets != starling.StoppedTargets {
			for _, change := range starling.PendingSettings(rel.Deploy, app.Deploy) {
				fields = append(fields, change.Field)
			}
		}
		return &answer[[]string]{a.State.Leader().Index, fields}, nil
	})
}
