package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ApplyApp creates or changes an app. With ifRevision, only if the app is at that
// revision (0: does not exist yet).
func (c *Client) ApplyApp(ctx context.Context, app starling.App, ifRevision *uint64) (*starling.App, error) {
	h := http.Header{}
	if ifRevision != nil {
		h.Set("If-Match", strconv.FormatUint(*ifRevision, 10))
	}
	return fetch[*starling.App](ctx, c, http.MethodPut, "/v1/apps/"+url.PathEscape(app.Name), h, app.WithoutFilledWatch())
}

// App returns one app.
func (c *Client) App(ctx context.Context, name string) (*starling.App, error) {
	return read[*starling.App](ctx, c, "/v1/apps/"+url.PathEscape(name), url.Values{})
}

// Apps returns all apps by name.
func (c *Client) Apps(ctx context.Context) ([]*starling.App, error) {
	return read[[]*starling.App](ctx, c, "/v1/apps", url.Values{})
}

// Releases returns an app's releases, newest first.
func (c *Client) Releases(ctx context.Context, app string) ([]*starling.Release, error) {
	return read[[]*starling.Release](ctx, c, "/v1/apps/"+url.PathEscape(app)+"/releases", url.Values{})
}

// Goal returns what an app's machines are to run; ErrNotFound before the first goal.
func (c *Client) Goal(ctx context.Context, app string) (*starling.Goal, error) {
	return read[*starling.Goal](ctx, c, "/v1/apps/"+url.PathEscape(app)+"/goal", url.Values{})
}

// Repository has a worker list the branches and tags of an app's repository, and the latest commits of ref.
// An empty ref means the app's branch.
func (c *Client) Repository(ctx context.Context, app, ref string) (*starling.Repository, error) {
	return read[*starling.Repository](ctx, c, "/v1/apps/"+url.PathEscape(app)+"/repository", url.Values{"ref": {ref}})
}

// Environments returns the status of each environment of a family, in promotion order. name is the family or one of
// its apps. To promote a release, call Submit with PromoteFrom.
func (c *Client) Environments(ctx context.Context, name string) ([]starling.EnvironmentStatus, error) {
	return fetch[[]starling.EnvironmentStatus](ctx, c, http.MethodGet, "/v1/apps/"+url.PathEscape(name)+"/environments", nil, nil)
}

// CheckApp returns the error with which ApplyApp would be refused now; nothing changes.
func (c *Client) CheckApp(ctx context.Context, app starling.App) error {
	return c.do(ctx, http.MethodPost, "/v1/apps/"+url.PathEscape(app.Name)+"/check", nil, app.WithoutFilledWatch(), nil)
}

// CleanApp deletes the files that an app's machines have set aside. region and node narrow it, and may be empty.
func (c *Client) CleanApp(ctx context.Context, app, region, node string) (*starling.Cleaning, error) {
	path := "/v1/apps/" + url.PathEscape(app) + "/clean?" + url.Values{"region": {region}, "node": {node}}.Encode()
	return fetch[*starling.Cleaning](ctx, c, http.MethodPost, path, nil, nil)
}

// MoveApp starts moving an app's home to another region. Poll App to see when the move is complete. It is idempotent.
func (c *Client) MoveApp(ctx context.Context, app, to string) error {
	return c.do(ctx, http.MethodPost, "/v1/apps/"+url.PathEscape(app)+"/move", nil, map[string]string{"to": to}, nil)
}
