package rpc

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Endpoints is the response of RouteEndpoints.
type Endpoints struct {
	Index uint64              `json:"index"` // changes whenever the list does
	Same  bool                `json:"same,omitempty"`
	List  []starling.Endpoint `json:"list,omitempty"` // by machine, at most starling.MaxEndpoints; empty if the caller's list is current
	// PartialIn is set to the leader's term if a cell with targets of the app has not reported to it yet. The list may then lack
	// that cell's endpoints.
	PartialIn string `json:"partial_in,omitempty"`
	// Privacy is the region's raftfsm.View.PrivacyKey of the app.
	Privacy string `json:"privacy,omitempty"`
}

// Endpoints long-polls an app's endpoints in the called region. It returns once their index differs from index, or after wait.
func (c *Client) Endpoints(ctx context.Context, app string, index uint64, wait time.Duration) (Endpoints, error) {
	q := blocking(index, wait)
	q.Set("app", app)
	return RouteEndpoints.WithQuery(q).Call(ctx, c, None{})
}
