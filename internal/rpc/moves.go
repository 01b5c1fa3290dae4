package rpc

import (
	"context"
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Routes to the leader of a region, for an app that moves; callers: server of any region. But for the first, only the
// region that it moves to is answered.
const (
	RouteWhereabouts  = "POST /rpc/v1/moves/whereabouts"
	RouteMovedHistory = "POST /rpc/v1/moves/history"
	RouteMovedLog     = "POST /rpc/v1/moves/log"
	RouteMovedSecret  = "POST /rpc/v1/moves/secret"
	RouteMovedHooks   = "POST /rpc/v1/moves/webhooks"
)

// MoveAsk is a question about an app that moves.
type MoveAsk struct {
	App     string          `json:"app"`
	Before  string          `json:"before,omitempty"` // the deployment after which its history goes on
	Log     starling.Digest `json:"log,omitzero"`
	Secret  string          `json:"secret,omitempty"`
	Version uint64          `json:"version,omitempty"` // of the secret
}

// Whereabouts is what a region knows of where an app is, and whether it could take part in a move.
type Whereabouts struct {
	Move   starling.Move `json:"move"`
	Old    string        `json:"old,omitempty"`   // a server of it that knows no moves
	Sealer bool          `json:"sealer"`          // it has a key for secrets
	Level  int           `json:"level,omitempty"` // the lowest of its servers; 0 from servers below level 5
}

// OpenWebhook is a webhook with what it keeps sealed.
type OpenWebhook struct {
	Webhook starling.Webhook `json:"webhook"`
	Secrets json.RawMessage  `json:"secrets"`
}

// Whereabouts asks the called region where an app is.
func (c *Client) Whereabouts(ctx context.Context, q MoveAsk) (out Whereabouts, err error) {
	err = c.call(ctx, RouteWhereabouts, "", nil, q, &out)
	return out, err
}

// MovedHistory returns the next of an app's deployments, newest first; none: that was all.
func (c *Client) MovedHistory(ctx context.Context, q MoveAsk) (out []*starling.Deployment, err error) {
	err = c.call(ctx, RouteMovedHistory, "", nil, q, &out)
	return out, err
}

// MovedLog returns a section of a log from the called region's caches.
func (c *Client) MovedLog(ctx context.Context, q MoveAsk) (out []byte, err error) {
	err = c.call(ctx, RouteMovedLog, "", nil, q, &out)
	return out, err
}

// MovedHooks returns the called region's webhooks that name an app.
func (c *Client) MovedHooks(ctx context.Context, q MoveAsk) (out []OpenWebhook, err error) {
	err = c.call(ctx, RouteMovedHooks, "", nil, q, &out)
	return out, err
}

// MovedSecret returns one value of a secret.
func (c *Client) MovedSecret(ctx context.Context, q MoveAsk) (out []byte, err error) {
	err = c.call(ctx, RouteMovedSecret, "", nil, q, &out)
	return out, err
}
