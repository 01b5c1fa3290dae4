package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appEndpointsCommand() *cobra.Command {
	var region string
	cmd := apiCommand("endpoints APP", "List the address and port of each machine that serves an app", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			all, err := c.Endpoints(cmd.Context(), args[0], region)
			if err != nil {
				return err
			}
			if len(all.Silent) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "no response from %s: machines there are not listed\n", strings.Join(all.Silent, ", "))
			}
			header := "MACHINE\tREGION\tZONE\tADDRESS\tPORT\tHEALTH\tRELEASE"
			several := slices.ContainsFunc(all.List, func(e starling.Endpoint) bool { return e.Process != "" })
			if several {
				header += "\tPROCESS"
			}
			return a.show(cmd, all.List, header, func(row func(...any)) {
				for _, e := range all.List {
					cells := []any{e.Machine, e.Region, e.Zone, e.Address, e.Port, e.Health, e.Release}
					if several {
						cells = append(cells, e.Process)
					}
					row(cells...)
				}
			})
		})
	cmd.Flags().StringVar(&region, "region", "", "machines of this region only")
	return cmd
}
