package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Plan tells what a submission would do; nothing changes.
func (c *Client) Plan(ctx context.Context, req starling.PlanRequest) (*starling.Plan, error) {
	if req.Spec != nil {
		req.Spec = new(req.Spec.WithoutFilledWatch())
	}
	return fetch[*starling.Plan](ctx, c, http.MethodPost, "/v1/apps/"+url.PathEscape(req.App)+"/plan", nil, req)
}

// DeploymentPlan returns the plan of a deployment, with the hash to approve it by.
func (c *Client) DeploymentPlan(ctx context.Context, id string) (*starling.Plan, error) {
	return fetch[*starling.Plan](ctx, c, http.MethodGet, "/v1/deployments/"+url.PathEscape(id)+"/plan", nil, nil)
}

// Approve lets a deployment roll out that waits for it. plan is the hash of the plan that was
// shown; if that has changed since, the error is an ErrConflict. Zero: none is named.
func (c *Client) Approve(ctx context.Context, id string, plan starling.Digest) (*starling.Deployment, error) {
	body := struct {
		Plan starling.Digest `json:"plan,omitzero"`
	}{plan}
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments/"+url.PathEscape(id)+"/approve", nil, body)
}

// RollbackPlan returns what RollbackWith would do, and changes nothing.
func (c *Client) RollbackPlan(ctx context.Context, app string, o starling.RollbackOptions) (*starling.RollbackPlan, error) {
	path := fmt.Sprintf("/v1/apps/%s/rollback?to=%d&skip_hooks=%t&at_once=%t", url.PathEscape(app), o.To, o.SkipHooks, o.AtOnce)
	if o.Secrets != "" {
		path += "&secrets=" + url.QueryEscape(string(o.Secrets))
	}
	return fetch[*starling.RollbackPlan](ctx, c, http.MethodGet, path, nil, nil)
}

// Emergency lets a deployment roll out without the approvals that it waits for. plan is as for Approve.
func (c *Client) Emergency(ctx context.Context, id string, plan starling.Digest, reason string) (*starling.Deployment, error) {
	body := struct {
		Plan   starling.Digest `json:"plan,omitzero"`
		Reason string          `json:"reason"`
	}{plan, reason}
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments/"+url.PathEscape(id)+"/emergency", nil, body)
}
