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

// SetSecret stores a new version of an app's secret, of at most starling.MaxSecretBytes. Deployments submitted
// afterwards use it.
func (c *Client) SetSecret(ctx context.Context, app, name string, value []byte) (*starling.SecretStatus, error) {
	return fetch[*starling.SecretStatus](ctx, c, http.MethodPut, secretPath(app, name), nil, value)
}

// Secrets lists an app's secrets, without their values.
func (c *Client) Secrets(ctx context.Context, app string) ([]starling.SecretStatus, error) {
	return fetch[[]starling.SecretStatus](ctx, c, http.MethodGet, "/v1/apps/"+url.PathEscape(app)+"/secrets", nil, nil)
}

// Reseal re-encrypts the region's stored secrets with its servers' newest key.
func (c *Client) Reseal(ctx context.Context) (*starling.Resealed, error) {
	return fetch[*starling.Resealed](ctx, c, http.MethodPost, "/v1/operator/reseal", nil, nil)
}

// DeleteSecret deletes a secret that is no longer in use.
func (c *Client) DeleteSecret(ctx context.Context, app, name string) error {
	return c.do(ctx, http.MethodDelete, secretPath(app, name), nil, nil, nil)
}
