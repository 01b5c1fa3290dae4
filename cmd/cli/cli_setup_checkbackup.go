//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/raftfsm"
)

func clusterCheckBackupCommand() *cobra.Command {
	var storeFile, offline, maxAge string
	var options backupcheck.Options
	var asJSON bool
	c := &cobra.Command{
		Use: "check-backup", Short: "Check that the cluster can be restored from the object store", Args: exactArgs(0),
		Long: `Opens each region's newest snapshot with the offline folder, and checks the keys and the files of
each app's current release and rollback target. It writes nothing, and needs no running cluster.
It exits with 1 if the backup is incomplete, unreadable or too old.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			store, err := node.LoadObjectStore(storeFile)
			if err != nil {
				return usageError{err}
			}
			if options.MaxAge = store.MaxSnapshotAge(); maxAge != "" {
				if options.MaxAge, err = units.ParseDuration(maxAge); err != nil || options.MaxAge < 0 {
					return usageError{fmt.Errorf("--max-age %q: want a duration such as 3h, or 0 for no limit", maxAge)}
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
				err = printJSON(cmd.OutOrStdout(), report)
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
	ca, err := loadCA(offline)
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

// restoreCheckWithin bounds how long a slow store delays a restore.
const restoreCheckWithin = 2 * time.Minute

// restoreCheck is the backup check of a restore. It only warns, because caches or machines may still have the files.
type restoreCheck struct {
	*backupcheck.Checker
	restore  *setup.Restore
	warnings []string
}

func newRestoreCheck(r *setup.Restore, storeFile string) (*restoreCheck, error) {
	store, err := node.LoadObjectStore(storeFile)
	if err != nil {
		return nil, err
	}
	checker, err := newBackupChecker(store, r.Dir)
	if err != nil {
		return nil, err
	}
	checker.MaxAge = store.MaxSnapshotAge()
	return &restoreCheck{Checker: checker, restore: r}, nil
}

func (c *restoreCheck) warnf(format string, args ...any) {
	c.warnings = append(c.warnings, "WARNING: "+fmt.Sprintf(format, args...)+"\n")
}

func (c *restoreCheck) printWarnings(w io.Writer) error {
	_, err := io.WriteString(w, strings.Join(c.warnings, ""))
	return err
}

// run checks the files, and compares the selected snapshot with the region's latest one.
func (c *restoreCheck) run(ctx context.Context) setup.StoreActivity {
	ctx, cancel := context.WithTimeout(ctx, restoreCheckWithin)
	defer cancel()
	backup := c.restore.Backup
	incomplete, err := c.Incomplete(ctx, layout.Directory(backup.StoreFence().Directory), backup.RestoreNeeds())
	if err != nil {
		c.warnf("cannot check the files in the object store: %v", err)
	}
	if len(incomplete) > 0 {
		c.warnf("the backup is incomplete. Unless a cache or a machine still has these releases, push and deploy them again:\n  %s",
			strings.Join(incomplete, "\n  "))
	}
	if c.restore.StoredKey == "" {
		return setup.StoreMayBeActive
	}
	newest, err := c.Newest(ctx)
	if err != nil {
		c.warnf("cannot look for later snapshots: %v", err)
	}
	i := slices.IndexFunc(newest, func(s layout.Snapshot) bool { return s.Dir.Region() == backup.Region() })
	if i < 0 {
		return setup.StoreMayBeActive
	}
	activity := setup.StoreUnchanged
	if newest[i].Key() != c.restore.StoredKey {
		c.warnf("the store has a later snapshot of this region: %s", newest[i].Key())
		activity = setup.StoreMayBeActive
	}
	if age := time.Since(newest[i].Time()); age > c.MaxAge {
		c.warnf("the region's latest snapshot is %s old", age.Truncate(time.Second))
		activity = setup.StoreAbandoned
	}
	return activity
}
