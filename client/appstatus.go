package client

import (
	"context"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppStatuses returns the health and the release of one app, or of all if app is empty.
func (c *Client) AppStatuses(ctx context.Context, app string) (*starling.AppStatusList, error) {
	query := url.Values{}
	if app != "" {
		query.Set("app", app)
	}
	return read[*starling.AppStatusList](ctx, c, "/v1/status/apps", query)
}
