//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/cell"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

const maxFeedFileBytes = 64 << 20

type restoreFlags struct {
	dryRun   bool
	feed, ca string
}

func restoreCommand() *cobra.Command {
	var f restoreFlags
	c := apiCommand("restore FILE", "Put a saved state in place of the region's", exactArgs(1), f.run)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "list what would be lost, reverted and kept, and change nothing")
	c.Flags().StringVar(&f.feed, "feed", "", "on new servers: a machine's feed.json, to keep newer apps and revoked machines")
	c.Flags().StringVar(&f.ca, "feed-ca", "", "the cluster's ca.pem, to verify --feed")
	return c
}

// run checks the whole file before the region receives any of it.
func (f *restoreFlags) run(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) (err error) {
	if (f.feed == "") != (f.ca == "") {
		return usageError{errors.New("--feed and --feed-ca go together")}
	}
	var file *os.File
	if args[0] == stdio {
		file, err = spool(copyFrom(cmdline.Stdin(cmd)))
	} else {
		file, err = os.Open(args[0])
	}
	if err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	defer file.Close()
	backup, err := raftfsm.ReadBackup(file, "")
	if err != nil {
		return fmt.Errorf("%s cannot be restored: %w", inputName(args[0]), err)
	}
	if f.feed != "" {
		if file, err = f.addFeed(backup); err != nil {
			return fmt.Errorf("--feed %s: %w", f.feed, err)
		}
		defer file.Close()
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	send := c.RestoreSnapshot
	if f.dryRun {
		send = c.PreviewRestore
	}
	info, err := send(cmd.Context(), file)
	if err != nil {
		return err
	}
	if f.dryRun && !a.json {
		fmt.Fprintf(cmd.OutOrStdout(), "dry run: region %s is unchanged; differences from the snapshot: %d\n", info.Region, len(info.Changes))
		return printRestoreChanges(cmd.OutOrStdout(), info.Changes)
	}
	if err := showSnapshot(cmd, a.json, info); err != nil || a.json {
		return err
	}
	return printRestoreChanges(cmd.ErrOrStderr(), info.Changes)
}

// addFeed verifies the feed and returns a temporary snapshot file that includes it.
func (f *restoreFlags) addFeed(backup raftfsm.Backup) (*os.File, error) {
	trust, err := loadTrust(f.ca)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(f.feed)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var signed json.RawMessage
	if err := json.NewDecoder(io.LimitReader(file, maxFeedFileBytes)).Decode(&signed); err != nil {
		return nil, err
	}
	info, err := backup.Summary()
	if err != nil {
		return nil, err
	}
	feed, err := cell.OpenFeed(signed, info.Region, trustVerifier{trust}, time.Now())
	if err != nil {
		return nil, err
	}
	if feed.Index > info.Index { // an older one adds nothing
		if backup, err = backup.WithFeed(feed.Goals, feed.Revoked, slices.Concat(feed.Draining, feed.Cordoned)); err != nil {
			return nil, err
		}
	}
	return spool(backup.WriteSnapshot)
}

// trustVerifier is a cell.Verifier that needs only the CA file.
type trustVerifier struct{ trust *pki.Trust }

func (v trustVerifier) VerifyText(context string, text, signature []byte, chain [][]byte, at time.Time) (starling.Identity, error) {
	id, current, err := v.trust.VerifyPastText(context, text, signature, chain, at)
	if err == nil && !current {
		err = fmt.Errorf("the signer's authority was retired or revoked: %w", starling.ErrForbidden)
	}
	return id, err
}

func printRestoreChanges(out io.Writer, changes []starling.RestoreChange) error {
	if len(changes) == 0 {
		return nil
	}
	return printTable(out, "EFFECT\tKIND\tNAME\tDETAIL", func(row func(...any)) {
		for _, c := range changes {
			row(c.Effect, c.Kind, orDash(c.Name), orDash(c.Detail))
		}
	})
}
