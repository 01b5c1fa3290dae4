package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Build starts a build without a deployment. The methods that read, follow or cancel a deployment accept its ID.
func (c *Client) Build(ctx context.Context, r starling.BuildRequest) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/builds", idempotent(r.IdempotencyKey), r)
}

// Builds lists an app's recent and kept builds, newest first.
func (c *Client) Builds(ctx context.Context, app string) ([]starling.BuildStatus, error) {
	return fetch[[]starling.BuildStatus](ctx, c, http.MethodGet, "/v1/apps/"+url.PathEscape(app)+"/builds", nil, nil)
}

// OutOfOrder reports whether a deployment replaces a newer commit, or is replaced by an older one.
func (c *Client) OutOfOrder(ctx context.Context, id string) ([]starling.OutOfOrder, error) {
	return fetch[[]starling.OutOfOrder](ctx, c, http.MethodGet, "/v1/deployments/"+url.PathEscape(id)+"/out-of-order", nil, nil)
}
