package rpc

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RouteReset asks the leader for an operator's token; callers: a server of the region, on whose disk somebody has shown to write.
const RouteReset = "POST /rpc/v1/acl-reset"

// ResetToken returns a new token of an operator.
func (c *Client) ResetToken(ctx context.Context) (out *starling.IssuedToken, err error) {
	err = c.call(ctx, RouteReset, "", nil, struct{}{}, &out)
	return out, err
}
