package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// listWarnings prints the cluster's warnings with their hints, or nothing if there are none.
func listWarnings(cmd *cobra.Command, c *client.Client) error {
	all, err := c.Warnings(cmd.Context())
	switch {
	case errors.Is(err, starling.ErrNotFound), err == nil && len(all) == 0: // a server of the first release has none
		return nil
	case err != nil:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for warnings: %v\n", err)
		return err
	}
	return show(cmd, view.ClusterWarnings(all))
}
