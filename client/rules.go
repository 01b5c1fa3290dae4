package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Rules returns the rules that give rights to groups and people.
func (c *Client) Rules(ctx context.Context) (*starling.RuleSet, error) {
	return fetch[*starling.RuleSet](ctx, c, http.MethodGet, "/v1/acl/rules", nil, nil)
}

// ApplyRules replaces all rules. It returns ErrConflict if ifRevision is set and differs from the current revision.
func (c *Client) ApplyRules(ctx context.Context, rules []starling.Rule, ifRevision *uint64) (*starling.RuleSet, error) {
	h := http.Header{}
	if ifRevision != nil {
		h.Set("If-Match", strconv.FormatUint(*ifRevision, 10))
	}
	return fetch[*starling.RuleSet](ctx, c, http.MethodPut, "/v1/acl/rules", h, map[string]any{"rules": append([]starling.Rule{}, rules...)})
}

// CheckRights reports who has a permission, and why.
func (c *Client) CheckRights(ctx context.Context, q starling.RightsQuery) (*starling.RightsAnswer, error) {
	return fetch[*starling.RightsAnswer](ctx, c, http.MethodPost, "/v1/acl/check", nil, q)
}
