package nodecmd

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
)

// Cell returns `starling cell`.
func Cell() *cobra.Command {
	return command.Group("cell", "Inspect cells, the gossip groups of a region's machines",
		command.Regional("list", "List the cells", command.ExactArgs(0), func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
			cells, err := c.Cells(cmd.Context())
			if err != nil {
				return err
			}
			return a.Show(cmd, cells, "NAME\tZONE\tMACHINES\tALIVE\tRACKS\tKEY\tSPEAKERS\tHEARD", func(row func(...any)) {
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
