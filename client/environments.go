package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Environments returns the status of each environment of a family, in promotion order. name is the family or one of
// its apps. To promote a release, call Submit with PromoteFrom.
func (c *Client) Environments(ctx context.Context, name string) ([]starling.EnvironmentStatus, error) {
	return fetch[[]starling.EnvironmentStatus](ctx, c, http.MethodGet, "/v1/apps/"+url.PathEscape(name)+"/environments", nil, nil)
}

// CheckApp returns the error with which ApplyApp would be refused now; nothing changes.
func (c *Client) CheckApp(ctx context.Context, app starling.App) error {
	return c.do(ctx, http.MethodPost, "/v1/apps/"+url.PathEscape(app.Name)+"/check", nil, asWritten(app), nil)
}
