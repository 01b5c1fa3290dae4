// Package artifactcmd has the command artifact, which pushes, pulls, lists and deletes artifacts.
package artifactcmd

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Artifact returns `starling artifact`.
func Artifact() *cobra.Command {
	return command.Group("artifact", "Manage build artifacts", artifactPushCommand(), artifactPullCommand(), artifactDeleteCommand(), artifactProvenanceCommand(),
		command.API("list", "List artifacts, newest first", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
				list, err := c.Artifacts(cmd.Context())
				if err != nil {
					return err
				}
				return a.Show(cmd, list, "DIGEST\tAPP\tSHA\tBYTES\tFILES\tCHUNKS\tREGION\tBY", func(row func(...any)) {
					for _, x := range list {
						row(x.Digest, x.App, view.ShortSHA(x.SHA), view.HumanBytes(x.Bytes), x.Files, x.Chunks, x.Region, x.Actor)
					}
				})
			}),
		command.API("inspect DIGEST", "List the files of an artifact", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
				_, m, err := fetchManifest(cmd.Context(), c, args[0])
				if err != nil {
					return err
				}
				return a.Show(cmd, m, "MODE\tBYTES\tKIND\tPATH", func(row func(...any)) {
					for _, f := range m.Files {
						name := f.Path
						if f.Kind == starling.KindSymlink {
							name += " -> " + f.Link
						}
						row(fs.FileMode(f.Mode), f.Size, f.Kind, name)
					}
				})
			}))
}

// fetchManifest gets and checks the manifest of the artifact whose digest is text.
func fetchManifest(ctx context.Context, c *client.Client, text string) (starling.Digest, *starling.Manifest, error) {
	d, err := starling.ParseDigest(text)
	if err != nil || d.IsZero() {
		return d, nil, exit.With(exit.Usage, fmt.Sprintf("%q is not a digest", text))
	}
	b, err := c.Manifest(ctx, d)
	if err != nil {
		return d, nil, err
	}
	if starling.DigestOf(b) != d {
		return d, nil, fmt.Errorf("manifest of %s: %w", d, starling.ErrCorrupt)
	}
	m, err := starling.DecodeManifest(b)
	return d, m, err
}
