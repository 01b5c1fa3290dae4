package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (b *backend) Environments(_ context.Context, name string) (out []starling.EnvironmentStatus, _ error) {
	for _, a := range b.fsm.View().Family(name) {
		out = append(out, starling.EnvironmentStatus{Environment: *a.Environment, App: a.Name, Home: a.Home})
	}
	return out, nil
}

func (b *backend) CheckApp(_ context.Context, app starling.App) error {
	return b.fsm.View().MayApply(app)
}

func (b *backend) RouteTo(ctx context.Context, _ string) (http.RoundTripper, error) {
	return b.Route(ctx, "", "")
}
