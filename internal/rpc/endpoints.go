package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Endpoints is the answer.
type Endpoints struct {
	Index uint64              `json:"index"` // another one once the list is another
	Same  bool                `json:"same,omitempty"`
	List  []starling.Endpoint `json:"list,omitempty"` // by machine, starling.MaxEndpoints at most; none if the caller has the same
}

// Endpoints returns who serves an app in the called region as soon as that is not what index stands for, or after wait.
func (c *Client) Endpoints(ctx context.Context, app string, index uint64, wait time.Duration) (Endpoints, error) {
	q := blocking(index, wait)
	q.Set("app", app)
	return RouteEndpoints.WithQuery(q).Call(ctx, c, None{})
}
