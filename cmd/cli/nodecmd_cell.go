package cli

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
)

func cellCommand() *cobra.Command {
	return group("cell", "Inspect cells, the gossip groups of a region's machines",
		regionalCommand("list", "List the cells", exactArgs(0), func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
			cells, err := c.Cells(cmd.Context())
			if err != nil {
				return err
			}
			return a.show(cmd, cells, "NAME\tZONE\tMACHINES\tALIVE\tRACKS\tKEY\tSPEAKERS\tHEARD", func(row func(...any)) {
				for _, cell := range cells {
					heard := "never"
					if cell.SilentMS >= 0 {
						heard = (time.Duration(cell.SilentMS) * time.Millisecond).String() + " ago"
					}
					row(cell.Name, cell.Zone, cell.Machines, cell.Alive, cell.Racks, cell.KeyEpoch, strings.Join(cell.Speakers, ","), heard)
				}
			})
		}))
}
