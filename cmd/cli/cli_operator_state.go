//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

func snapshotCommand() *cobra.Command {
	return group("snapshot", "Back up and restore a region's state",
		apiCommand("save FILE", "Save the region's state", exactArgs(1), saveSnapshot),
		restoreCommand(),
		inspectCommand())
}

// saveSnapshot leaves a file only if it is whole.
func saveSnapshot(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
	if args[0] == stdio {
		return printSnapshot(cmd, c, a)
	}
	file, err := renameio.NewPendingFile(args[0], renameio.WithPermissions(0o600))
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	err = c.SaveSnapshot(cmd.Context(), file)
	var info starling.SnapshotInfo
	if err == nil {
		if _, err = file.Seek(0, io.SeekStart); err == nil {
			info, err = raftfsm.Inspect(file)
		}
	}
	if err == nil {
		err = file.CloseAtomicallyReplace()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("save a snapshot in %s: %w", args[0], err), file.Cleanup())
	}
	return showSnapshot(cmd, a.json, info)
}

// printSnapshot gives standard output a snapshot that is whole, and nothing else.
func printSnapshot(cmd *cobra.Command, c *client.Client, a *apiFlags) error {
	out := cmd.OutOrStdout()
	if f, ok := out.(*os.File); ok && isTerminal(f) {
		return &exitError{exitUsage, "a snapshot is binary data: send it to a pipe, or specify a file"}
	}
	file, err := spool(func(w io.Writer) error { return c.SaveSnapshot(cmd.Context(), w) })
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	defer file.Close()
	info, err := raftfsm.Inspect(io.NewSectionReader(file, 0, math.MaxInt64))
	if err == nil {
		_, err = io.Copy(out, file)
	}
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	cmd.SetOut(cmd.ErrOrStderr())
	return showSnapshot(cmd, a.json, info)
}

// spool returns what write writes as a file without a name, which can be read twice.
func spool(write func(io.Writer) error) (*os.File, error) {
	f, err := os.CreateTemp("", "starling-")
	if err != nil {
		return nil, err
	}
	if err = errors.Join(os.Remove(f.Name()), write(f)); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func inspectCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "inspect FILE", Short: "Verify a snapshot and show its contents", Args: exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := openInput(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return fmt.Errorf("inspect: %w", err)
			}
			defer file.Close()
			info, err := raftfsm.Inspect(file)
			if err != nil {
				return fmt.Errorf("%s: %w", inputName(args[0]), err)
			}
			return showSnapshot(cmd, asJSON, info)
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func showSnapshot(cmd *cobra.Command, asJSON bool, info starling.SnapshotInfo) error {
	out := cmd.OutOrStdout()
	if asJSON {
		return printJSON(out, info)
	}
	if _, err := fmt.Fprintf(out, "region %s at index %d, %s; %d deployments under way\n", info.Region, info.Index, info.At.Format(time.RFC3339), info.Active); err != nil {
		return err
	}
	return printTable(out, "TABLE\tRECORDS", func(row func(...any)) {
		for _, table := range slices.Sorted(maps.Keys(info.Records)) {
			row(table, info.Records[table])
		}
	})
}

// recoverCommand works on the files of a server that is stopped.
func recoverCommand() *cobra.Command {
	var files []string
	var flags agentFlags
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
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := loadAgentFiles(cmd.Context(), files)
			if err != nil {
				return &exitError{exitUsage, err.Error()}
			}
			if err := flags.apply(cmd, cfg); err != nil {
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
	flags.register(c)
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
	if err := showSnapshot(cmd, false, s.State); err != nil {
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
