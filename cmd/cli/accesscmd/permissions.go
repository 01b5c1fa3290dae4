package accesscmd

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func aclCheckCommand() *cobra.Command {
	var q starling.RightsQuery
	var p starling.Person
	oneOrTwo := func(cmd *cobra.Command, args []string) error {
		return command.ExactArgs(min(2, max(1, len(args))))(cmd, args)
	}
	c := command.API("check ACT [APP]", "Show who has a permission and why; exits 1 if you, or the named caller, lack it", oneOrTwo,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if q.Act = starling.Act(args[0]); len(args) > 1 {
				q.App = args[1]
			}
			if p.Name != "" || len(p.Groups) > 0 {
				q.Person = &starling.Person{Name: cmp.Or(p.Name, "(anybody)"), Groups: p.Groups}
			}
			answer, err := c.CheckRights(cmd.Context(), q)
			if err != nil {
				return err
			}
			err = a.Show(cmd, answer, "WHO MAY\tWHY", func(row func(...any)) {
				for _, h := range answer.Holders {
					row(h.Who, h.Why)
				}
			})
			switch {
			case err != nil:
			case !answer.Allowed:
				err = exit.With(exit.Failed, answer.Who+" is not permitted: "+answer.Why)
			case !a.JSON:
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "\n%s may: %s\n", answer.Who, answer.Why)
			}
			return err
		})
	f := c.Flags()
	f.StringVar(&q.Deployment, "deployment", "", "check a deployment instead of an app")
	f.StringVar(&q.Region, "region", "", "check a region's machines and servers instead of an app")
	f.StringVar(&p.Name, "person", "", "check this person instead of you")
	f.StringArrayVar(&p.Groups, "group", nil, "check a member of this group; may be repeated")
	f.StringVar(&q.Token, "token-id", "", "check this token")
	return c
}

// grantFlags adds the flags that restrict a token. The returned function yields their Grant, or nil if none was set.
func grantFlags(c *cobra.Command) func() *starling.Grant {
	var g starling.Grant
	var acts []string
	f := c.Flags()
	// StringArray, unlike StringSlice, keeps an empty value, so an unset shell variable is rejected rather than ignored.
	f.StringArrayVar(&acts, "act", nil, "only this permission of its role, e.g. deploy; may be repeated")
	f.StringArrayVar(&g.Apps, "app", nil, "only this app, with * for any text; may be repeated")
	f.StringToStringVar(&g.Labels, "label", nil, "only apps with this label, as team=shop")
	f.StringArrayVar(&g.Regions, "region", nil, "only in this region; may be repeated")
	f.StringToStringVar(&g.MachineTags, "machine-tag", nil, "only apps whose targets require this tag, as team=shop")
	return func() *starling.Grant {
		for _, act := range acts {
			g.Acts = append(g.Acts, starling.Act(act))
		}
		if g.Whole() {
			return nil
		}
		return &g
	}
}
