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
