package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Submit asks for a deployment. With a key, a retry finds the first submission's deployment.
func (c *Client) Submit(ctx context.Context, s starling.Submission) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments", idempotent(s.IdempotencyKey), s)
}

// Rollback asks for the release with the given generation sequence; 0: the one before the current.
func (c *Client) Rollback(ctx context.Context, app string, to uint64, key string) (*starling.Deployment, error) {
	return c.RollbackWith(ctx, app, starling.RollbackOptions{To: to}, key)
}

// RollbackWith is Rollback with options.
func (c *Client) RollbackWith(ctx context.Context, app string, o starling.RollbackOptions, key string) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/apps/"+url.PathEscape(app)+"/rollback", idempotent(key), o)
}

// Order restarts, stops, starts or deletes an app.
func (c *Client) Order(ctx context.Context, app string, order starling.Order, o starling.OrderOptions, key string) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/apps/"+url.PathEscape(app)+"/"+string(order), idempotent(key), o)
}

func idempotent(key string) http.Header {
	if key == "" {
		return nil
	}
	return http.Header{"Idempotency-Key": {key}}
}

// Deployment returns one deployment with live counts.
func (c *Client) Deployment(ctx context.Context, id string) (*starling.Deployment, error) {
	return read[*starling.Deployment](ctx, c, "/v1/deployments/"+url.PathEscape(id), url.Values{})
}

// Why explains a deployment. machine, if not empty, is asked how the artifact came to it;
// region is needed only where several regions have a machine of that name.
func (c *Client) Why(ctx context.Context, id, machine, region string) (*starling.Why, error) {
	q := url.Values{}
	if machine != "" {
		q.Set("machine", machine)
	}
	if region != "" {
		q.Set("region", region)
	}
	return fetch[*starling.Why](ctx, c, http.MethodGet, "/v1/deployments/"+url.PathEscape(id)+"/why?"+q.Encode(), nil, nil)
}

// DeploymentCells tells how the cells of machines stand with a deployment under way, in all
// regions that take part or in one.
func (c *Client) DeploymentCells(ctx context.Context, id, region string) ([]starling.CellProgress, error) {
	q := url.Values{}
	if region != "" {
		q.Set("region", region)
	}
	return fetch[[]starling.CellProgress](ctx, c, http.MethodGet, "/v1/deployments/"+url.PathEscape(id)+"/cells?"+q.Encode(), nil, nil)
}

// Deployments lists deployments, newest first.
func (c *Client) Deployments(ctx context.Context, f starling.DeploymentFilter) ([]*starling.Deployment, error) {
	q := url.Values{}
	if f.App != "" {
		q.Set("app", f.App)
	}
	if f.Active {
		q.Set("active", "true")
	}
	if f.Before != "" {
		q.Set("before", f.Before)
	}
	if f.Limit > 0 {
		q.Set("limit", strconv.Itoa(f.Limit))
	}
	return read[[]*starling.Deployment](ctx, c, "/v1/deployments", q)
}

// Act cancels, approves, pauses, resumes, promotes or aborts a deployment. When it returns
// the record says, in its Fence or Hold, what can no longer come of it.
func (c *Client) Act(ctx context.Context, id string, a starling.Action) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments/"+url.PathEscape(id)+"/"+string(a), nil, nil)
}

// ActWith is Act with options. A promotion that names the Wave it ends is safe to repeat.
func (c *Client) ActWith(ctx context.Context, id string, a starling.Action, o starling.ActionOptions) (*starling.Deployment, error) {
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments/"+url.PathEscape(id)+"/"+string(a), nil, o)
}

// Wait polls a deployment until it has ended and calls progress, if not nil, with each
// answer. It outlives a change of leader: while no server answers, it tries again
// until ctx ends.
func (c *Client) Wait(ctx context.Context, id string, every time.Duration, progress func(*starling.Deployment)) (*starling.Deployment, error) {
	for {
		d, err := c.Deployment(ctx, id)
		switch {
		case err == nil:
			if progress != nil {
				progress(d)
			}
			if d.Phase.Terminal() {
				return d, nil
			}
		case !errors.Is(err, starling.ErrUnavailable):
			return nil, err
		}
		if retry.Sleep(ctx, every) != nil {
			return nil, ctx.Err()
		}
	}
}
