package httpapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

type (
	secretsRead struct {
		App     string `path:"app"`
		Missing bool   `query:"missing" doc:"If true, first list the secrets that the spec references, but that are not set"`
		Blocking
	}
	secretValue struct {
		App  string `path:"app"`
		Name string `path:"name" doc:"Letters, digits, _, - and dots"`
		Conditional
	}
	secretWrite struct {
		App  string `path:"app"`
		Name string `path:"name" doc:"Letters, digits, _, - and dots"`
	}
)

func (a *api) registerSecrets() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/secrets", id: "list-secrets", summary: "List an app's secrets, without their values",
		role: starling.ACLViewer, place: atApp,
		demand: needsAct(starling.ActListSecrets, byApp(rights.App.ToListSecrets)),
	}, func(ctx context.Context, in *secretsRead) (*answer[[]starling.SecretStatus], error) {
		index, err := a.block(ctx, in.Blocking)
		if err != nil {
			return nil, err
		}
		app, ok := a.State.App(in.App)
		if !ok {
			return nil, noApp(in.App)
		}
		all := a.Secrets.Secrets(in.App)
		if in.Missing {
			all = append(missingSecrets(app, all), all...)
		}
		return &answer[[]starling.SecretStatus]{index, list(all)}, nil
	})
	register(a, route{
		method: http.MethodPut, path: "/v1/apps/{app}/secrets/{name}", id: "set-secret",
		summary: "Set a secret to the request body. Later deployments use it, and the API never returns it",
		role:    starling.ACLDeployer, place: atApp, raw: true, maxBytes: starling.MaxSecretBytes,
		demand: needsAct(starling.ActChangeSpec, (*api).onApp),
	}, func(ctx context.Context, in *secretValue) (*answer[*starling.SecretStatus], error) {
		s, err := a.setSecret(ctx, in.App, in.Name)
		if err != nil {
			return nil, err
		}
		return &answer[*starling.SecretStatus]{a.State.Leader().Index, s}, nil
	})
	register(a, route{
		method: http.MethodDelete, path: "/v1/apps/{app}/secrets/{name}", id: "delete-secret", summary: "Delete a secret that is no longer in use",
		role: starling.ACLDeployer, place: atApp, status: http.StatusNoContent,
		demand: needsAct(starling.ActChangeSpec, (*api).onApp),
	}, func(ctx context.Context, in *secretWrite) (*none, error) {
		return nothing(a.Secrets.DeleteSecret(ctx, callOf(ctx).actor, in.App, in.Name))
	})
}

func missingSecrets(app *starling.App, set []starling.SecretStatus) (missing []starling.SecretStatus) {
	for _, name := range app.SecretNames() {
		if !slices.ContainsFunc(set, func(s starling.SecretStatus) bool { return s.Name == name }) {
			missing = append(missing, starling.SecretStatus{Name: name, Named: true, Missing: true})
		}
	}
	return missing
}

// setSecret sets a secret. Preconditions can only test its existence, which the state machine checks.
func (a *api) setSecret(ctx context.Context, app, name string) (*starling.SecretStatus, error) {
	c := callOf(ctx)
	ifKnown, ifNew := c.conditions.toChange(version{what: "the secret", exists: true}), c.conditions.toChange(version{what: "the secret"})
	switch {
	case ifKnown == nil && ifNew == nil:
		return a.Secrets.SetSecret(ctx, c.actor, app, name, c.body)
	case ifKnown != nil && ifNew != nil:
		return nil, ifKnown
	}
	return a.Secrets.SetSecretIf(ctx, c.actor, app, name, c.body, ifKnown == nil)
}
