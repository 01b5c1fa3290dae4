//go:build linux

package clustercmd

import (
	"cmp"
	"context"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Doctor returns `starling doctor`.
func Doctor() *cobra.Command {
	var files, roles []string
	var asJSON bool
	var offline string
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Check this host and its network, and say how to fix each problem",
		Long: `Checks the kernel, socket buffers and clock, and for workers git, the sandbox and the engine for
Dockerfiles. For each agent that runs here it also checks ports in both directions, the MTU, the
clock against a server's, and access to the object store. Run it as root.
It changes nothing, and exits 1 if a check fails.`,
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(files) == 0 {
				files = setup.AgentFiles()
			}
			if len(files)+len(roles) == 0 {
				roles = allRoles
			}
			found, err := diagnose(cmd.Context(), files, asRoles(roles), offline)
			if err != nil {
				return err
			}
			if asJSON {
				err = console.PrintJSON(cmd.OutOrStdout(), found)
			} else {
				err = found.Print(cmd.OutOrStdout())
			}
			if err == nil && found.Failed() {
				return exit.With(exit.Failed, "")
			}
			return err
		},
	}
	c.Flags().StringArrayVar(&files, "config", nil, "file of an agent to check; may be repeated for several agents (default: those in /etc/starling)")
	c.Flags().StringSliceVar(&roles, "role", nil, "also check for these roles (default without an agent file: all)")
	c.Flags().StringVar(&offline, "offline", "", "offline folder, to check that it has this server's keys")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func diagnose(ctx context.Context, files []string, roles []starling.Role, offline string) (doctor.Findings, error) {
	var agents doctor.Findings
	worker, hasWorker := "starling", false
	for _, file := range files {
		cfg, err := agentcmd.LoadFiles(ctx, []string{file})
		if err != nil {
			return nil, fileio.Invalid(err)
		}
		if slices.Contains(cfg.Roles(), starling.RoleWorker) {
			worker, hasWorker = cmp.Or(ownerName(cfg.DataDir), worker), true
		}
		agents = append(agents, cfg.CheckAuthorities()...)
		network, err := node.Network(ctx, cfg.DataDir)
		if err != nil || len(network.Own) == 0 { // this process must check in the agent's place
			roles = append(roles, cfg.Roles()...)
			agents = append(agents, doctor.DataDir(cfg.DataDir, cfg.Roles()))
		}
		agentChecksKeys := err == nil && len(network.Store) > 0 // it also knows what other servers have saved
		if cfg.Server != nil && (cfg.Server.HostJoins && !agentChecksKeys || offline != "") {
			agents = append(agents, regionKeys(cfg, file).Check(offline))
		}
		if err != nil {
			agents = append(agents, doctor.Finding{Check: "agent", Status: doctor.Failed, Detail: file + ": " + err.Error(), Fix: "start the agent, and run this as root"})
			continue
		}
		agents = append(append(agents, doctor.Finding{Check: "agent", Status: doctor.OK, Detail: file}), network.Check(ctx)...)
		agents = slices.Concat(agents, network.Own, network.Store)
	}
	if _, err := os.Stat(filepath.Join(setup.OfflineDir, setup.CAKeyFile)); err == nil {
		agents = append(agents, doctor.Finding{Check: "CA key", Status: doctor.Warning, Detail: "it is still on this host", Fix: "move " + setup.OfflineDir + " offline"})
	}
	if outdated, err := setup.UnitsOutdated(); err != nil {
		return nil, err
	} else if outdated {
		agents = append(agents, doctor.Finding{Check: "units", Status: doctor.Warning, Detail: "they are of an earlier release", Fix: "starling cluster refresh-units"})
	}
	agents = append(agents, doctor.Labels(setup.SystemdFiles()...)...)
	if slices.Contains(roles, starling.RoleWorker) && !hasWorker {
		agents = append(agents, doctor.Dockerfiles(ctx))
	}
	return append(doctor.Host(ctx, roles, worker), agents...), nil
}

// ownerName returns the name of a file's owner, or "".
func ownerName(file string) string {
	info, err := os.Stat(file)
	if err != nil {
		return ""
	}
	u, err := user.LookupId(strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)))
	if err != nil {
		return ""
	}
	return u.Username
}
