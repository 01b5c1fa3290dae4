package tlscmd

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func tlsStatusCommand() *cobra.Command {
	return command.API("status", "Show the trusted CAs, issuers and expiry dates of the region's agents", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
			status, err := c.Certificates(cmd.Context())
			if err != nil {
				return err
			}
			err = a.Show(cmd, status, "KIND\tCOUNT\tCA.PEM\tCA\tSIGNED BY\tWHO", func(row func(...any)) {
				for _, h := range status.Holders {
					row(h.Kind, h.Count, cmp.Or(h.Trust, "not told"), cmp.Or(h.CA, "-"), cmp.Or(h.Issuer, "-"), holderNames(h))
				}
			})
			if err != nil || a.JSON {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout())
			return console.PrintTable(cmd.OutOrStdout(), "KIND\tNAME\tEXPIRES\tDAYS", func(row func(...any)) {
				for _, e := range status.Expiries {
					row(e.Kind, e.Name, e.At.UTC().Format(time.RFC3339), int(time.Until(e.At).Hours()/24))
				}
			})
		})
}

func holderNames(h starling.Holders) string {
	names := namelist.Of(h.Names, h.Count)
	if h.Away {
		names += " (away)"
	}
	return names
}
