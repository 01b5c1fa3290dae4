package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Quota returns an app's quota, what it uses, and what is about to be deleted.
func (c *Client) Quota(ctx context.Context, app string) (*starling.Retention, error) {
	return read[*starling.Retention](ctx, c, "/v1/apps/"+url.PathEscape(app)+"/quota", url.Values{})
}

// SetQuota replaces an app's quota, unless it is a dry run, and returns what that deletes.
func (c *Client) SetQuota(ctx context.Context, app string, q starling.Quota, dryRun bool) (*starling.Retention, error) {
	return fetch[*starling.Retention](ctx, c, http.MethodPut, "/v1/apps/"+url.PathEscape(app)+"/quota?dry_run="+strconv.FormatBool(dryRun), nil, q)
}
