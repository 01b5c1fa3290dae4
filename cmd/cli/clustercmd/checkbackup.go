//go:build linux

package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/raftfsm"
)

func clusterCheckBackupCommand() *cobra.Command {
	var storeFile, offline, maxAge string
	var options backupcheck.Options
	var asJSON bool
	c := &cobra.Command{
		Use: "check-backup", Short: "Check that the cluster can be restored from the object store", Args: command.ExactArgs(0),
		Long: `Opens each region's newest snapshot with the offline folder, and checks the keys and the files of
each app's current release and rollback target. It writes nothing, and needs no running cluster.
It exits with 1 if the backup is incomplete, unreadable or too old.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			store, err := node.LoadObjectStore(storeFile)
			if err != nil {
				return exit.BadInput(err)
			}
			if options.MaxAge = store.MaxSnapshotAge(); maxAge != "" {
				if options.MaxAge, err = units.ParseDuration(maxAge); err != nil || options.MaxAge < 0 {
					return exit.BadInput(fmt.Errorf("--max-age %q: want a duration such as 3h, or 0 for no limit", maxAge))
				}
			}
			var report backupcheck.Report
			if checker, err := newBackupChecker(store, offline); err != nil {
				report.Problems = []string{err.Error()}
			} else {
				checker.Options = options
				report = checker.Run(cmd.Context())
			}
			if asJSON {
				err = console.PrintJSON(cmd.OutOrStdout(), report)
			} else {
				_, err = io.WriteString(cmd.OutOrStdout(), backupReportText(report, options.ReadData))
			}
			if !report.Restorable {
				err = errors.Join(err, errors.New("the backup failed the check:\n  "+strings.Join(report.Problems, "\n  ")))
			}
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&storeFile, objectStoreFlag, setup.ConfigDir+"/agent.hcl", "file with an object_store block")
	f.StringVar(&offline, "offline", setup.OfflineDir, "offline folder with the CA and the regions' keys")
	f.StringVar(&options.From, "from", "", "directory or snapshot in the object store (default: the newest snapshot of each region)")
	f.StringVar(&maxAge, "max-age", "", "fail if a snapshot is older; 0: no limit (default: 2h, or twice snapshot_every if that is longer)")
	f.BoolVar(&options.ReadData, "read-data", false, "also download the releases' files and verify every byte")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func newBackupChecker(store *node.ObjectStore, offline string) (*backupcheck.Checker, error) {
	ca, err := keyfiles.LoadCA(offline)
	if err != nil {
		return nil, fmt.Errorf("%s is not a complete offline folder: %w", offline, cmp.Or(errors.Unwrap(err), err))
	}
	checker, err := store.NewChecker(ca, func(region string) ([]string, error) { return setup.SnapshotKeys(offline, region) })
	if err != nil {
		return nil, err
	}
	checker.MissingKeys = func(b raftfsm.Backup) (problems []string, _ error) {
		keys, risks, err := (&setup.Restore{Dir: offline, CA: ca, Backup: b}).Keys()
		if err != nil {
			return nil, err
		}
		unreadable, err := node.UnreadableSecrets(b.View, keys)
		for _, c := range append(risks, unreadable...) {
			problems = append(problems, strings.TrimSpace(c.Kind+" "+c.Name)+": "+c.Detail)
		}
		return problems, err
	}
	return checker, nil
}

func backupReportText(report backupcheck.Report, readData bool) string {
	var b strings.Builder
	for _, r := range report.Regions {
		fmt.Fprintf(&b, "Region %s\n  directory  %s\n", r.Name, r.Directory)
		fmt.Fprintf(&b, "  snapshot   %s UTC, %s old\n", r.SnapshotTime.Format(time.DateTime), time.Duration(r.AgeSeconds)*time.Second)
		if r.Releases > 0 {
			fmt.Fprintf(&b, "  releases   %d of %d complete\n", r.Complete, r.Releases)
		}
	}
	for _, other := range report.NotChecked {
		fmt.Fprintln(&b, "Not checked:", other)
	}
	switch {
	case report.Restorable && readData:
		b.WriteString("The backup can be restored. The files' contents were verified.\n")
	case report.Restorable:
		b.WriteString("The backup can be restored. To verify the files' contents too, add --read-data.\n")
	}
	return b.String()
}
