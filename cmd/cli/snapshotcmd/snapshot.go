//go:build linux

package snapshotcmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Snapshot returns `starling operator snapshot`.
func Snapshot() *cobra.Command {
	return command.Group("snapshot", "Back up and restore a region's state",
		command.API("save FILE", "Save the region's state", command.ExactArgs(1), saveSnapshot),
		restoreCommand(),
		inspectCommand())
}

// saveSnapshot leaves a file only if it is whole.
func saveSnapshot(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	if args[0] == fileio.Stdio {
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
	return Show(cmd, a.JSON, info)
}

// printSnapshot gives standard output a snapshot that is whole, and nothing else.
func printSnapshot(cmd *cobra.Command, c *client.Client, a *command.Flags) error {
	out := cmd.OutOrStdout()
	if f, ok := out.(*os.File); ok && console.IsTerminal(f) {
		return exit.With(exit.Usage, "a snapshot is binary data: send it to a pipe, or specify a file")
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
	return Show(cmd, a.JSON, info)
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
		Use: "inspect FILE", Short: "Verify a snapshot and show its contents", Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := fileio.Open(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return fmt.Errorf("inspect: %w", err)
			}
			defer file.Close()
			info, err := raftfsm.Inspect(file)
			if err != nil {
				return fmt.Errorf("%s: %w", fileio.Name(args[0]), err)
			}
			return Show(cmd, asJSON, info)
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// Show prints a snapshot's region, index and numbers of records.
func Show(cmd *cobra.Command, asJSON bool, info starling.SnapshotInfo) error {
	out := cmd.OutOrStdout()
	if asJSON {
		return console.PrintJSON(out, info)
	}
	if _, err := fmt.Fprintf(out, "region %s at index %d, %s; %d deployments under way\n", info.Region, info.Index, info.At.Format(time.RFC3339), info.Active); err != nil {
		return err
	}
	return console.PrintTable(out, "TABLE\tRECORDS", func(row func(...any)) {
		for _, table := range slices.Sorted(maps.Keys(info.Records)) {
			row(table, info.Records[table])
		}
	})
}
