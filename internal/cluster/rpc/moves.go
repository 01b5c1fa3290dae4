package rpc

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MoveAsk is a request about an app that is moving to another home region.
type MoveAsk struct {
	App     string          `json:"app"`
	Before  string          `json:"before,omitempty"` // history cursor: the last deployment of the previous page
	Log     starling.Digest `json:"log,omitzero"`
	Secret  string          `json:"secret,omitempty"`
	Version uint64          `json:"version,omitempty"` // of the secret
}

// Whereabouts is a region's record of an app's location, and whether the region can take part in a move.
type Whereabouts struct {
	Move   starling.Move `json:"move"`
	Sealer bool          `json:"sealer"`          // the region has a key for secrets
	Level  int           `json:"level,omitempty"` // the lowest of its servers
}

// OpenWebhook is a webhook with its secrets decrypted.
type OpenWebhook struct {
	Webhook starling.Webhook `json:"webhook"`
	Secrets json.RawMessage  `json:"secrets"`
}
