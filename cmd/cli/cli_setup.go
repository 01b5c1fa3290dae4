//go:build linux

package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/host/hostaddr"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

var allRoles = []string{"server", "cache", "worker", "machine"}

func clusterCommand() *cobra.Command {
	return group("cluster", "Set up a cluster with one command on each host", clusterInitCommand(), clusterJoinCommand(), clusterTokenCommand(),
		clusterSaveKeysCommand(), clusterCheckBackupCommand(), clusterFetchSnapshotCommand(), clusterRefreshUnitsCommand())
}

func asRoles(names []string) (roles []starling.Role) {
	for _, name := range names {
		roles = append(roles, starling.Role(name))
	}
	return roles
}

// hostCommand adds the flags that describe this host.
func hostCommand(c *cobra.Command, run func(*cobra.Command, *setup.Host, []string) error) *cobra.Command {
	h := &setup.Host{Dial: node.DialEnrolment}
	var tags []string
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if h.Tags, err = parseTags(tags); err != nil {
			return err
		}
		if err := raftfsm.CheckMachineTags(h.Tags); err != nil {
			return err
		}
		if h.Root, err = filepath.Abs(h.Root); err != nil {
			return err
		}
		h.Out, h.Warnings, h.Flags = cmd.OutOrStdout(), cmd.ErrOrStderr(), map[string]string{}
		for _, name := range []string{"name", "advertise", "bind", "zone", "rack", "tag", "host", "cluster", "region", "role", objectStoreFlag} {
			if f := cmd.Flags().Lookup(name); f != nil {
				if h.Flags[name] = f.Value.String(); f.Changed {
					h.Given = append(h.Given, name)
				}
			}
		}
		if err := standardEnvironment(); err != nil {
			return err
		}
		if err := useObjectStore(h, h.Flags[objectStoreFlag]); err != nil {
			return err
		}
		return run(cmd, h, args)
	}
	f := c.Flags()
	f.StringVar(&h.Name, "name", "", "name of this host, unique in its region (default: its host name)")
	f.StringVar(&h.Advertise, "advertise", hostaddr.Auto, "IP address at which other hosts reach this one, or an interface or a subnet")
	f.StringVar(&h.Bind, "bind", "0.0.0.0", "IP address to listen on")
	f.StringVar(&h.Zone, "zone", "", "zone within the region")
	f.StringVar(&h.Rack, "rack", "", "rack within the zone")
	f.StringArrayVar(&tags, "tag", nil, "KEY=VALUE: a tag of this machine; may be repeated")
	f.StringArrayVar(&h.DNSNames, "host", nil, "another name or address for a server's HTTPS certificate; may be repeated")
	f.String(objectStoreFlag, "", "file with an object_store block for this host, and for servers and caches that join through it")
	f.BoolVar(&h.NoStart, "no-start", false, "write the files, but create no user or unit and start nothing")
	f.StringVar(&h.Root, "root", "/", "with --no-start: directory below which the files go")
	return c
}

// standardEnvironment makes the set-up independent of the shell's umask, PATH and locale.
func standardEnvironment() error {
	syscall.Umask(0o022)
	const system = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	path := strings.TrimPrefix(strings.TrimSuffix(os.Getenv("PATH"), ":"+system)+":"+system, ":")
	return errors.Join(os.Setenv("PATH", path), os.Setenv("LC_ALL", "C"))
}

func clusterInitCommand() *cobra.Command {
	var restore clusterRestoreFlags
	var cluster, region string
	var roles []string
	c := hostCommand(&cobra.Command{
		Use: "init", Short: "Create a cluster on this host, and print the command that adds more hosts", Args: exactArgs(0),
		Long: `Creates the cluster's keys, writes agent files to /etc/starling, and starts the agents with
systemd. Run it as root. If you run it again, it starts what is not running and prints a new token.
With --restore it brings back a region that has lost all its servers.`,
	}, func(cmd *cobra.Command, h *setup.Host, _ []string) error {
		if restore.used(cmd) {
			return restore.run(cmd, h, asRoles(roles))
		}
		return h.Init(cmd.Context(), cluster, region, asRoles(roles))
	})
	c.Flags().StringVar(&cluster, "cluster", "starling", "name of the cluster")
	c.Flags().StringVar(&region, "region", "main", "name of the first region")
	c.Flags().StringSliceVar(&roles, "role", allRoles, "roles of this host and the next two")
	restore.register(c)
	return c
}

func clusterJoinCommand() *cobra.Command {
	return hostCommand(&cobra.Command{
		Use: "join TOKEN", Short: "Add this host to a cluster; - reads the token from standard input", Args: exactArgs(1),
		Long: `Checks this host and its network, gets its certificate and settings from a server, and starts the
agents with systemd. The token decides the roles. Run it as root. It is safe to run it again.`,
	}, func(cmd *cobra.Command, h *setup.Host, args []string) error {
		text := args[0]
		if text == stdio {
			b, err := readInput(cmdline.Stdin(cmd), stdio)
			if err != nil {
				return err
			}
			text = string(b)
		}
		token, err := setup.ParseToken(text)
		if err != nil {
			return err
		}
		return h.Join(cmd.Context(), token)
	})
}

func clusterTokenCommand() *cobra.Command {
	var n starling.NewJoinToken
	var roles, tags []string
	var ttl time.Duration
	var ephemeral bool
	var region, caDir, replace string
	c := apiCommand("token", "Print a command that adds hosts to this region, or that creates another region", exactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) (err error) {
			n.Roles, n.TTL = asRoles(roles), starling.Duration(ttl)
			if ephemeral {
				n.RemoveAfter = starling.Duration(starling.DefaultRemoveAfter)
			}
			if n.Tags, err = parseTags(tags); err != nil {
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
				ca, err := loadCA(caDir)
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
			if a.json {
				return printJSON(cmd.OutOrStdout(), map[string]any{"token": token.Text(), "expires_at": expires})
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
	f.StringVar(&caDir, "ca-dir", setup.OfflineDir, "with --new-region: directory with "+caFile+" and "+caKeyFile)
	return c
}

// quotedFlag returns a flag for a shell, or nothing for an empty value.
func quotedFlag(name, value string) string {
	if value == "" {
		return ""
	}
	return " --" + name + " '" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}
