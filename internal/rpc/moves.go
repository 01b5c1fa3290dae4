package rpc

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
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
