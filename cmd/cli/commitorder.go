package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const commitOrderWithin = 3 * time.Second

// warnOfCommitOrder says if a finished deployment has replaced a newer commit, or is replaced by an older one.
// It is advice, so a failed query omits it.
func warnOfCommitOrder(cmd *cobra.Command, c *client.Client, d *starling.Deployment) {
	if d.SHA+d.Ref == "" || d.Order != "" || d.RollbackOf != "" {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), commitOrderWithin)
	defer cancel()
	if found, err := c.OutOfOrder(ctx, d.ID); err == nil {
		cmd.PrintErr(view.OutOfOrderWarnings(d, found))
	}
}
