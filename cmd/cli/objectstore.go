package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

// showObjectStore prints the region's backlog and last snapshot, or nothing if it has no store. Errors are among the warnings.
func showObjectStore(cmd *cobra.Command, c *client.Client) error {
	regions, err := c.Regions(cmd.Context())
	if err != nil {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for an object store: %v\n", err)
		return err
	}
	if text := view.ObjectStoreText(regions); text != "" {
		return show(cmd, "\n"+text)
	}
	return nil
}
