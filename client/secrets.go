package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func secretPath(app, name string) string {
	return "/v1/apps/" + url.PathEscape(app) + "/secrets/" + url.PathEscape(name)
}

// SetSecret gives a secret of an app another value, starling.MaxSecretBytes at most. Deployments that are submitted
// from now on run with it.
func (c *Client) SetSecret(ctx context.Context, app, name string, value []byte) (*starling.SecretStatus, error) {
	return fetch[*starling.SecretStatus](ctx, c, http.MethodPut, secretPath(app, name), nil, value)
}

// Secrets lists an app's secrets. Nobody is told their values.
func (c *Client) Secrets(ctx context.Context, app string) ([]starling.SecretStatus, error) {
	return fetch[[]starling.SecretStatus](ctx, c, http.MethodGet, "/v1/apps/"+url.PathEscape(app)+"/secrets", nil, nil)
}

// Reseal seals whatever is sealed in the region with the newest key of its servers.
func (c *Client) Reseal(ctx context.Context) (*starling.Resealed, error) {
	return fetch[*starling.Resealed](ctx, c, http.MethodPost, "/v1/operator/reseal", nil, nil)
}

// DeleteSecret forgets a secret that nothing runs with any more.
func (c *Client) DeleteSecret(ctx context.Context, app, name string) error {
	return c.do(ctx, http.MethodDelete, secretPath(app, name), nil, nil, nil)
}
