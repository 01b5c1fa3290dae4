//go:build linux

package snapshotcmd

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// restorePause is the time that an operator at a terminal gets to interrupt a restore with unknown effects.
const restorePause = 10 * time.Second

type restoreFlags struct {
	dryRun   bool
	feed, ca string
}

func restoreCommand() *cobra.Command {
	var f restoreFlags
	c := command.API("restore FILE", "Restore the region's state from a snapshot", command.ExactArgs(1), f.run)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "list what would be lost, reverted and kept, and change nothing")
	c.Flags().StringVar(&f.feed, "feed", "", "on new servers: a machine's feed.json, to keep newer apps and revoked machines")
	c.Flags().StringVar(&f.ca, "feed-ca", "", "the cluster's ca.pem, to verify --feed")
	return c
}

// run checks the whole file before the region receives any of it.
func (f *restoreFlags) run(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
	if (f.feed == "") != (f.ca == "") {
		return exit.BadInput(errors.New("--feed and --feed-ca must be used together"))
	}
	var file *os.File
	if args[0] == fileio.Stdio {
		file, err = spool(fileio.CopyFrom(cmdline.Stdin(cmd)))
	} else {
		file, err = os.Open(args[0])
	}
	if err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	defer file.Close()
	backup, err := raftfsm.ReadBackup(file, "")
	if err != nil {
		return fmt.Errorf("%s cannot be restored: %w", fileio.Name(args[0]), err)
	}
	if f.feed != "" {
		if file, err = AddFeed(backup, f.feed, f.ca); err != nil {
			return fmt.Errorf("--feed %s: %w", f.feed, err)
		}
		defer file.Close()
	}
	if f.dryRun {
		return dryRunRestore(cmd, c, a, file)
	}
	announced, err := announceRestore(cmd, c, file)
	if err != nil {
		return err
	}
	info, err := c.RestoreSnapshot(cmd.Context(), FromStart(file))
	if err != nil {
		return err
	}
	if err := Show(cmd, a.JSON, info); err != nil || a.JSON {
		return err
	}
	return PrintChanges(cmd.ErrOrStderr(), slices.DeleteFunc(info.Changes, func(change starling.RestoreChange) bool {
		return slices.Contains(announced, change)
	}))
}

// FromStart returns an independent reader of a file, which an HTTP request cannot close.
func FromStart(file *os.File) io.Reader { return io.NewSectionReader(file, 0, math.MaxInt64) }

func dryRunRestore(cmd *cobra.Command, c *client.Client, a *command.Flags, file *os.File) error {
	info, err := c.PreviewRestore(cmd.Context(), FromStart(file))
	if err != nil {
		return err
	}
	if a.JSON {
		return Show(cmd, true, info)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "dry run: region %s is unchanged; differences from the snapshot: %d\n", info.Region, len(info.Changes))
	return PrintChanges(cmd.OutOrStdout(), info.Changes)
}

// announceRestore prints to standard error what a restore will change, and returns those changes.
func announceRestore(cmd *cobra.Command, c *client.Client, file *os.File) ([]starling.RestoreChange, error) {
	info, err := c.PreviewRestore(cmd.Context(), FromStart(file))
	if err != nil {
		if cmd.Context().Err() != nil || !errors.Is(err, starling.ErrUnavailable) {
			return nil, err
		}
		return nil, warnBeforeRestore(cmd, fmt.Sprintf("cannot preview the restore (%v); it may stop apps and make revoked machines and tokens valid again", err))
	}
	if err := PrintChanges(cmd.ErrOrStderr(), info.Changes); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(info.Changes, func(change starling.RestoreChange) bool { return change.Effect == starling.RestoreUnknown }) {
		err = warnBeforeRestore(cmd, `the servers cannot rule out the effects listed as "unknown"; --dry-run lists them without restoring`)
	}
	return info.Changes, err
}

// warnBeforeRestore prints a warning and, at a terminal only, waits for restorePause.
func warnBeforeRestore(cmd *cobra.Command, warning string) error {
	out := cmd.ErrOrStderr()
	if _, err := fmt.Fprintln(out, "warning:", warning); err != nil {
		return err
	}
	if f, ok := out.(*os.File); !ok || !console.IsTerminal(f) {
		return nil
	}
	if _, err := fmt.Fprintf(out, "restoring in %s; Ctrl-C cancels\n", restorePause); err != nil {
		return err
	}
	if retry.Sleep(cmd.Context(), restorePause) != nil {
		return exit.With(exit.Interrupted, "interrupted: nothing was restored")
	}
	return nil
}

// PrintChanges prints the effects of a restore as a table, or nothing if there are none.
func PrintChanges(out io.Writer, changes []starling.RestoreChange) error {
	if len(changes) == 0 {
		return nil
	}
	return console.PrintTable(out, "EFFECT\tKIND\tNAME\tDETAIL", func(row func(...any)) {
		for _, c := range changes {
			row(c.Effect, c.Kind, view.OrDash(c.Name), view.OrDash(c.Detail))
		}
	})
}
