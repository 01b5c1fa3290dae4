//go:build linux

package operatorcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/snapshotcmd"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// recoverCommand works on the files of a server that is stopped.
func recoverCommand() *cobra.Command {
	var files []string
	var flags agentcmd.Flags
	var yes bool
	c := &cobra.Command{
		Use:   "recover",
		Short: "Recover a region that has permanently lost its quorum, from this stopped server",
		Long: `Make this stopped server the only one of its region, when most of its servers are
gone for good. It takes the agent's flags, --config above all, and works on the files in
data_dir. Without --yes it only tells what they hold.

What this server's log lacks is lost; what it holds counts as committed, whether it was
or not. Deployments under way end as failed. The other servers must never start again
with their old files: erase their data_dir/raft first.`,
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := agentcmd.LoadFiles(cmd.Context(), files)
			if err != nil {
				return exit.With(exit.Usage, err.Error())
			}
			if err := flags.Apply(cmd, cfg); err != nil {
				return err
			}
			if err := cfg.Finish(); err != nil {
				return err
			}
			return recoverServer(cmd, cfg, yes)
		},
	}
	c.Flags().StringArrayVar(&files, "config", nil, "agent file (HCL); may be given several times")
	c.Flags().BoolVar(&yes, "yes", false, "perform the recovery")
	flags.Register(c)
	return c
}

func recoverServer(cmd *cobra.Command, cfg *node.Config, yes bool) error {
	if err := becomeOwner(filepath.Join(cfg.DataDir, "raft")); err != nil {
		return err
	}
	unlock, err := node.LockDataDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	log := cfg.Logger(cmd.ErrOrStderr())
	r := raftnode.Recovery{
		Name: cfg.Name, Region: cfg.Region, DataDir: filepath.Join(cfg.DataDir, "raft"),
		Addr: cfg.AdvertisedQUIC(), Actor: "operator:recover", Logger: log,
	}
	s, err := raftnode.Survey(r)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if _, err := fmt.Fprintf(out, "%s of region %s: log up to index %d, term %d; servers %v\n", cfg.Name, cfg.Region, s.LastIndex, s.LastTerm, s.Servers); err != nil {
		return err
	}
	if err := snapshotcmd.Show(cmd, false, s.State); err != nil {
		return err
	}
	if !yes {
		_, err := fmt.Fprintf(out, "\nWARNING: --yes would make %s the only server of region %s. Entries missing from its log would be lost permanently.\n"+
			"Do this only if the other servers will never return with their old files. Compare their logs first, and use the server with the longest.\n", cfg.Name, cfg.Region)
		return err
	}
	if s, err = raftnode.Recover(r, time.Now()); err != nil {
		return err
	}
	others := slices.DeleteFunc(s.Servers, func(name string) bool { return name == cfg.Name })
	_, err = fmt.Fprintf(out, "\n%s is now the only server of region %s, at index %d. Start it, then add others with empty data directories.\n"+
		"WARNING: never start one of %v again with its old files: erase its data_dir/raft first.\n", cfg.Name, cfg.Region, s.State.Index, others)
	return err
}

// becomeOwner switches from root to the owner of a data directory, so that the server can read the files written there.
func becomeOwner(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return fmt.Errorf("data_dir: %s: %w", dir, err)
	}
	if st.Uid == 0 {
		return nil
	}
	err := syscall.Setgid(int(st.Gid))
	if err == nil {
		err = syscall.Setuid(int(st.Uid))
	}
	if err != nil {
		return fmt.Errorf("switch to user %d, who owns %s: %w: run the command as that user", st.Uid, dir, err)
	}
	return nil
}
