package rig

import (
	"context"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ApplyApp creates or changes an app, with the defaults filled in.
func ApplyApp(ctx context.Context, api *client.Client, app starling.App) error {
	app.SetDefaults()
	_, err := api.ApplyApp(ctx, app, nil)
	return err
}
