package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RouteAppCounts asks the leader of a region how all apps do there; callers: server of any region.
const RouteAppCounts = "GET /rpc/v1/app-counts"

// AppCount is how an app does in one region.
type AppCount struct {
	starling.AppRegion
	AilingSince time.Time `json:"ailing_since,omitzero"`
	Frozen      string    `json:"frozen,omitempty"` // the freeze that holds its deployment; its home tells
}

// AppCounts returns them by app.
func (c *Client) AppCounts(ctx context.Context) (map[string]AppCount, error) {
	var out map[string]AppCount
	err := c.call(ctx, RouteAppCounts, "", nil, nil, &out)
	return out, err
}
