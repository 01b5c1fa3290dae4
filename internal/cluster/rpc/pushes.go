package rpc

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// PushRequest names a commit to deploy.
type PushRequest struct {
	App     string `json:"app"`
	SHA     string `json:"sha"`
	Webhook string `json:"webhook"` // of the caller's region
	// IdempotencyKey is the push's: a repetition finds the deployment.
	IdempotencyKey string `json:"idempotency_key"`
	Before         string `json:"before,omitempty"` // the branch's head until then; empty: not told

	Pusher      string `json:"pusher,omitempty"`
	PusherEmail string `json:"pusher_email,omitempty"`
}

// PushAnswer is what became of a push.
type PushAnswer struct {
	starling.PushDeployment
	Ignored string `json:"ignored,omitempty"` // why there is no deployment
}
