package rpc

import "context"

// RouteCellTurn asks a relay to forward the caller's TurnRequest to RouteTurns, together with those of other members.
const RouteCellTurn = "POST /cell/v1/turn"

// MaxTurnRequests bounds one call of RouteTurns.
const MaxTurnRequests = 1024

// TurnState is the state of a machine's turn, which is the permission to stop an app under max_unavailable.
type TurnState string

// The states of a turn.
const (
	TurnWanted TurnState = "wanted"
	TurnHeld   TurnState = "held" // the app is unavailable here, whether or not this leader has granted that
	TurnDone   TurnState = "done"
)

// TurnRequest reports the state of one turn. It is idempotent.
type TurnRequest struct {
	App     string    `json:"app"`
	Machine string    `json:"machine"`
	ID      uint64    `json:"id"` // random for each turn, so that a delayed TurnDone does not end the next one
	State   TurnState `json:"state"`
}

// TurnAnswer is the leader's answer to TurnWanted.
type TurnAnswer struct {
	Granted bool  `json:"granted,omitempty"`
	RetryMS int64 `json:"retry_ms,omitempty"` // the mean pause before the next request
}

// CellTurn sends a request to a relay of the caller's cell.
func (c *Client) CellTurn(ctx context.Context, req TurnRequest) (out TurnAnswer, err error) {
	err = c.call(ctx, RouteCellTurn, "", nil, req, &out)
	return out, err
}
