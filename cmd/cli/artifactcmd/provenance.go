package artifactcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const whyNoProvenance = "it was pushed or imported, or built before provenance was recorded"

func artifactProvenanceCommand() *cobra.Command {
	var dir string
	var list bool
	c := command.API("provenance DIGEST|DEPLOYMENT", "Print the signed SLSA provenance of a build, as a DSSE envelope", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if list && dir != "" {
				return exit.With(exit.Usage, "--list and --dir cannot be used together: --list writes no files")
			}
			all, err := fetchAttestations(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			if dir != "" {
				all = all[:1]
				if err := exportAttestation(cmd.Context(), c, all[0], dir); err != nil {
					return err
				}
			} else if !list {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), all[0].Envelope)
				return err
			}
			return a.Show(cmd, all, "DEPLOYMENT\tAPP\tSHA\tSIGNER\tAUTHORITY", func(row func(...any)) {
				for _, x := range all {
					authority := "in force"
					if x.Past {
						authority = "retired or revoked"
					}
					row(x.Deployment, x.App, view.ShortSHA(x.SHA), x.Signer, authority)
				}
			})
		})
	c.Flags().StringVar(&dir, "dir", "", "write it to this directory, with the manifest and the signer's certificates")
	c.Flags().BoolVar(&list, "list", false, "list the builds that produced the artifact, newest first")
	return c
}

// fetchAttestations returns the attestations of a deployment or an artifact. It fails if there are none.
func fetchAttestations(ctx context.Context, c *client.Client, of string) ([]*starling.Attestation, error) {
	if strings.HasPrefix(of, "d-") {
		p, err := c.Provenance(ctx, of)
		if err != nil {
			return nil, err
		}
		if p.Attestation == nil {
			return nil, fmt.Errorf("deployment %s has no provenance: %s", of, cmp.Or(p.Problem, whyNoProvenance))
		}
		return []*starling.Attestation{p.Attestation}, nil
	}
	d, err := starling.ParseDigest(of)
	if err != nil || d.IsZero() {
		return nil, exit.With(exit.Usage, fmt.Sprintf("%q is neither a digest nor a deployment: see starling artifact list", of))
	}
	all, err := c.Attestations(ctx, d)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("artifact %s has no provenance: %s", d.Short(), whyNoProvenance)
	}
	return all, err
}
