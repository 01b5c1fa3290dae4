package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// DeleteArtifact deletes an artifact from all regions. It returns ErrConflict if machines need the artifact or, unless
// force is set, if a rollback could need it.
func (c *Client) DeleteArtifact(ctx context.Context, d starling.Digest, force bool) error {
	return c.do(ctx, http.MethodDelete, "/v1/artifacts/"+d.String()+"?force="+strconv.FormatBool(force), nil, nil, nil)
}

// Quota returns an app's quota, what it uses, and what is about to be deleted.
func (c *Client) Quota(ctx context.Context, app string) (*starling.Retention, error) {
	return read[*starling.Retention](ctx, c, "/v1/apps/"+url.PathEscape(app)+"/quota", url.Values{})
}

// SetQuota replaces an app's quota, unless it is a dry run, and returns what that deletes.
func (c *Client) SetQuota(ctx context.Context, app string, q starling.Quota, dryRun bool) (*starling.Retention, error) {
	return fetch[*starling.Retention](ctx, c, http.MethodPut, "/v1/apps/"+url.PathEscape(app)+"/quota?dry_run="+strconv.FormatBool(dryRun), nil, q)
}

// MoveApp starts moving an app's home to another region. Poll App to see when the move is complete. It is idempotent.
func (c *Client) MoveApp(ctx context.Context, app, to string) error {
	return c.do(ctx, http.MethodPost, "/v1/apps/"+url.PathEscape(app)+"/move", nil, map[string]string{"to": to}, nil)
}
