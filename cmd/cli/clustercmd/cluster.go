//go:build linux

package clustercmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/host/hostaddr"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

var allRoles = []string{"server", "cache", "worker", "machine"}

// Cluster returns `starling cluster`.
func Cluster() *cobra.Command {
	return command.Group("cluster", "Set up a cluster with one command on each host", clusterInitCommand(), clusterJoinCommand(), clusterTokenCommand(),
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
		if h.Tags, err = command.ParseTags(tags); err != nil {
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
	f.StringArrayVar(&h.DNSNames, "host", nil, "another name or address for a server's HTTPS certificate; may be repeated. A join or restore takes the region's DNS names by default")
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
		Use: "init", Short: "Create a cluster on this host, and print the command that adds more hosts", Args: command.ExactArgs(0),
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
		Use: "join TOKEN", Short: "Add this host to a cluster; - reads the token from standard input", Args: command.ExactArgs(1),
		Long: `Checks this host and its network, gets its certificate and settings from a server, and starts the
agents with systemd. The token decides the roles. Run it as root. It is safe to run it again.`,
	}, func(cmd *cobra.Command, h *setup.Host, args []string) error {
		text := args[0]
		if text == fileio.Stdio {
			b, err := fileio.Read(cmdline.Stdin(cmd), fileio.Stdio)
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

func clusterRefreshUnitsCommand() *cobra.Command {
	return &cobra.Command{
		Use: "refresh-units", Short: "Update the systemd units that init or join wrote, unless they were edited", Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			updated, err := setup.RefreshUnits(cmd.Context())
			if err == nil && len(updated) > 0 {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), "updated", updated)
			}
			return err
		},
	}
}
