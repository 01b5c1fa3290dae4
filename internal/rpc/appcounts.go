package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppCount is an app's status in one region.
type AppCount struct {
	starling.AppRegion
	AilingSince time.Time `json:"ailing_since,omitzero"`
	Frozen      string    `json:"frozen,omitempty"` // the freeze that blocks its deployment; reported by its home region
}
