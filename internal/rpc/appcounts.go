package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppCount is how an app does in one region.
type AppCount struct {
	starling.AppRegion
	AilingSince time.Time `json:"ailing_since,omitzero"`
	Frozen      string    `json:"frozen,omitempty"` // the freeze that holds its deployment; its home tells
}
