package nodecmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func joinTokenCreateCommand() *cobra.Command {
	var n starling.NewJoinToken
	var ttl, removeAfter time.Duration
	var ephemeral bool
	var tags []string
	c := command.Regional("create", "Create a join token; it is printed once", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) (err error) {
			n.TTL = starling.Duration(ttl)
			if ephemeral || cmd.Flags().Changed("remove-after") {
				if removeAfter == 0 {
					return starling.Invalidf("--remove-after", "must be at least %s", starling.MinRemoveAfter)
				}
				n.RemoveAfter = starling.Duration(removeAfter)
			}
			if n.Tags, err = command.ParseTags(tags); err != nil {
				return err
			}
			k, err := c.CreateJoinToken(cmd.Context(), n)
			if err != nil {
				return err
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), k)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "join token %s, for %d machines until %s\nshown only now: %s\n",
				k.ID, k.MaxUses, k.ExpiresAt.Format(time.RFC3339), k.Text)
			return err
		})
	f := c.Flags()
	f.StringVar(&n.Name, "name", "", "what it is for")
	f.IntVar(&n.Uses, "uses", starling.DefaultJoinTokenUses, "how many machines may enrol with it")
	f.DurationVar(&ttl, "ttl", starling.DefaultJoinTokenTTL, "how long it is valid")
	f.StringVar(&n.Zone, "zone", "", "the zone that its machines must be in")
	f.StringArrayVar(&tags, "tag", nil, "KEY=VALUE: a tag that its machines get, and cannot change; may be given again")
	f.BoolVar(&ephemeral, "ephemeral", false, "remove its machines automatically when they are gone; --uses then limits how many are enrolled at a time")
	f.DurationVar(&removeAfter, "remove-after", starling.DefaultRemoveAfter, "absence after which an ephemeral machine is removed; implies --ephemeral")
	return c
}

func listJoinTokens(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	tokens, err := c.JoinTokens(cmd.Context())
	if err != nil {
		return err
	}
	return a.Show(cmd, tokens, "ID\tNAME\tZONE\tTAGS\tUSES\tEXPIRES\tREVOKED", func(row func(...any)) {
		for _, k := range tokens {
			row(k.ID, k.Name, k.Zone, tagText(k.Tags), fmt.Sprintf("%d of %d", k.Uses, k.MaxUses), k.ExpiresAt.Format(time.RFC3339), k.Revoked)
		}
	})
}
