package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (b *backend) EndSessions(context.Context, string, starling.SessionChoice) error { return nil }
