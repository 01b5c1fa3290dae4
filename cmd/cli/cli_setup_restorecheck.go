//go:build linux

package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/objectstore/layout"
)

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
