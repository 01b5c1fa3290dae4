package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Keyring asks the region's servers, caches and workers for the IDs of their gossip keys. It needs no leader.
func (c *Client) Keyring(ctx context.Context) (*starling.Keyring, error) {
	return fetch[*starling.Keyring](ctx, c, http.MethodGet, "/v1/operator/gossip/keyring", nil, nil)
}

// ChangeKeyring installs, uses or removes a gossip key in the whole region, and returns the keyring after it.
func (c *Client) ChangeKeyring(ctx context.Context, change starling.KeyringChange) (*starling.Keyring, error) {
	return fetch[*starling.Keyring](ctx, c, http.MethodPost, "/v1/operator/gossip/keyring", nil, change)
}

// RotateWebhook replaces a webhook's secret. A generated secret is returned only once.
func (c *Client) RotateWebhook(ctx context.Context, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	return fetch[*starling.RotatedSecret](ctx, c, http.MethodPost, "/v1/webhooks/"+url.PathEscape(name)+"/rotate", nil, r)
}

// RotateSink replaces a sink's secret, like RotateWebhook. Pending notifications are kept.
func (c *Client) RotateSink(ctx context.Context, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	return fetch[*starling.RotatedSecret](ctx, c, http.MethodPost, "/v1/sinks/"+url.PathEscape(name)+"/rotate", nil, r)
}

// Certificates returns the trusted CAs, issuers and expiry dates of the region's processes.
func (c *Client) Certificates(ctx context.Context) (*starling.CertificateStatus, error) {
	return fetch[*starling.CertificateStatus](ctx, c, http.MethodGet, "/v1/operator/certificates", nil, nil)
}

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
