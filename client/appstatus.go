package client

import (
	"context"
	"net/http"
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

// WrittenFiles asks up to four machines of each region which files an app's running release has written beside its code.
// Each earlier release gets its own entry. Machines that find none or do not answer are omitted. before is empty or a deployment's ID: machines that already run
// that deployment search only earlier releases.
func (c *Client) WrittenFiles(ctx context.Context, app, before string) ([]starling.WrittenFiles, error) {
	path := "/v1/apps/" + url.PathEscape(app) + "/written-files?" + url.Values{"before": {before}}.Encode()
	return fetch[[]starling.WrittenFiles](ctx, c, http.MethodGet, path, nil, nil)
}

// Warnings lists the conditions that need an operator's attention.
func (c *Client) Warnings(ctx context.Context) ([]starling.Warning, error) {
	return fetch[[]starling.Warning](ctx, c, http.MethodGet, c.regional("/v1/warnings"), nil, nil)
}
