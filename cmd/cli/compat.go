package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/config/compatmode"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// followsRelease03 reports whether the command behaves as in release 0.3.0. Run has refused an invalid setting.
func followsRelease03(cmd *cobra.Command) bool {
	mode, err := compatmode.Parse(envOf(cmd.Context())(compatmode.Variable))
	return err == nil && mode == compatmode.Release03
}

// showExtended is show for a table whose last column was added in release 0.4.0.
func (a *apiFlags) showExtended(cmd *cobra.Command, v any, header string, fill func(row func(cells ...any))) error {
	if !followsRelease03(cmd) {
		return a.show(cmd, v, header, fill)
	}
	return a.show(cmd, v, header[:strings.LastIndex(header, "\t")], func(row func(...any)) {
		fill(func(cells ...any) { row(cells[:len(cells)-1]...) })
	})
}

// submitOrder is client.Order, except that in the mode of release 0.3.0 a stop waits for deployments in progress.
func submitOrder(ctx context.Context, cmd *cobra.Command, c *client.Client, app string, order starling.Order, o starling.OrderOptions, key string) (*starling.Deployment, error) {
	o.Queue = order == starling.OrderStop && followsRelease03(cmd)
	d, err := c.Order(ctx, app, order, o, key)
	if !refusesField(err, "queue") {
		return d, err
	}
	o.Queue = false // servers before 0.5.0 do not know the option
	if d, err = c.Order(ctx, app, order, o, key); err == nil {
		d.Warnings = append(d.Warnings, "the server is too old for "+compatmode.Variable+": 0.3.0 waits for a deployment in progress, but 0.4.0 cancels it")
	}
	return d, err
}

// compatWarnings warns if the command follows release 0.3.0, but the server that has just created the app does not.
func compatWarnings(cmd *cobra.Command, app *starling.App, created bool) []string {
	createdWithoutDefaults := created && app.Deploy.Defaults == 0
	if !followsRelease03(cmd) || !createdWithoutDefaults || app.Deploy.RecordedDefaults != starling.Defaults4 {
		return nil
	}
	return []string{"app " + app.Name + " was created with the defaults of 0.4.0, because the server does not have " + compatmode.Variable +
		"=0.3. Add defaults = 3 to its deploy block, and set the variable on all servers before you create more apps"}
}

// explainRefusedDefaults adds advice if a server refuses a value of defaults that this program has validated.
func explainRefusedDefaults(err error) error {
	if refusesField(err, "deploy.defaults") {
		return starling.Advise(err, "the servers are too old for this value: upgrade them, or remove defaults from the app file")
	}
	return err
}

// refusesField reports whether err is a server's response about a field, which may be nested in the request.
func refusesField(err error, field string) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && strings.HasSuffix(refusal.Field, field)
}
