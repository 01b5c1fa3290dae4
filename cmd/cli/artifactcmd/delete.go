package artifactcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func artifactDeleteCommand() *cobra.Command {
	var force bool
	c := command.API("delete DIGEST", "Delete an unused artifact from all regions and their caches", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
			d, err := starling.ParseDigest(args[0])
			if err != nil || d.IsZero() {
				return exit.With(exit.Usage, fmt.Sprintf("%q is not a digest: see starling artifact list", args[0]))
			}
			return c.DeleteArtifact(cmd.Context(), d, force)
		})
	c.Flags().BoolVar(&force, "force", false, "also delete releases that a rollback could restore")
	return c
}
