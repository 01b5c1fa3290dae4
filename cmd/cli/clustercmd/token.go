//go:build linux

package clustercmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func clusterTokenCommand() *cobra.Command {
	var n starling.NewJoinToken
	var roles, tags []string
	var ttl time.Duration
	var ephemeral bool
	var region, caDir, replace string
	c := command.API("token", "Print a command that adds hosts to this region, or that creates another region", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) (err error) {
			n.Roles, n.TTL = asRoles(roles), starling.Duration(ttl)
			if ephemeral {
				n.RemoveAfter = starling.Duration(starling.DefaultRemoveAfter)
			}
			if n.Tags, err = command.ParseTags(tags); err != nil {
				return err
			}
			create := func() (setup.Token, time.Time, error) { return setup.NewToken(cmd.Context(), c, n) }
			joinFlags := ""
			if replace != "" {
				if f := cmd.Flags(); region != "" || f.Changed("uses") || ephemeral {
					return starling.Invalidf("--replace", "is for a single host, and accepts only --role, --tag and --ttl")
				}
				dead, err := setup.FindDeadHost(cmd.Context(), c, replace)
				if err != nil {
					return err
				}
				if !cmd.Flags().Changed("role") {
					if n.Roles = dead.Roles; dead.MayHaveMoreRoles {
						return starling.Invalidf("--role", "is required, because the region no longer knows all roles of %s; it had at least %v", replace, dead.Roles)
					}
				}
				if !cmd.Flags().Changed("tag") {
					n.Tags = dead.Tags
				}
				n.Name = raftfsm.ReplacementToken(replace)
				joinFlags = " --name " + replace + quotedFlag("zone", dead.Zone) + quotedFlag("rack", dead.Rack)
				create = func() (setup.Token, time.Time, error) {
					token, expires, err := setup.NewToken(cmd.Context(), c, n) // first, so that a refusal removes nothing
					if err == nil {
						err = dead.Remove(cmd.Context(), c)
					}
					return token, expires, err
				}
			}
			if region != "" {
				if f := cmd.Flags(); f.Changed("role") || f.Changed("uses") || f.Changed("tag") || ephemeral {
					return starling.Invalidf("--new-region", "is for a single host with all roles, and accepts only --ca-dir and --ttl")
				}
				ca, err := keyfiles.LoadCA(caDir)
				if err != nil {
					return starling.Advise(err, "a new region needs the CA key: specify its directory with --ca-dir")
				}
				create = func() (setup.Token, time.Time, error) {
					return setup.NewRegionToken(cmd.Context(), c, ca, region, ttl, cmd.ErrOrStderr())
				}
			}
			token, expires, err := create()
			if err != nil {
				return err
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), map[string]any{"token": token.Text(), "expires_at": expires})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Run this as root before %s:\n\n    %s\n", expires.Local().Format(time.DateTime+" MST"), setup.JoinCommand(token)+joinFlags)
			return err
		})
	f := c.Flags()
	f.StringSliceVar(&roles, "role", []string{"machine"}, "roles of the hosts: server, cache, worker, machine")
	f.IntVar(&n.Uses, "uses", 1, "how many hosts may join")
	f.DurationVar(&ttl, "ttl", starling.DefaultHostTokenTTL, "how long it is valid; at most 2h unless it is only for machines")
	f.StringArrayVar(&tags, "tag", nil, "KEY=VALUE: a tag that its machines get, and cannot change; may be repeated")
	f.BoolVar(&ephemeral, "ephemeral", false, "remove its machines automatically when they are gone")
	f.StringVar(&replace, "replace", "", "name of a dead host, which is removed; the new one gets its name, roles and tags")
	f.StringVar(&region, "new-region", "", "name of a region that the host creates; a lost region of that name is removed")
	f.StringVar(&caDir, "ca-dir", setup.OfflineDir, "with --new-region: directory with "+keyfiles.CA+" and "+keyfiles.CAKey)
	return c
}

// quotedFlag returns a flag for a shell, or nothing for an empty value.
func quotedFlag(name, value string) string {
	if value == "" {
		return ""
	}
	return " --" + name + " '" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}
