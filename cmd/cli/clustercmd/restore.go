//go:build linux

package clustercmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/cmd/cli/snapshotcmd"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// clusterRestoreFlags are those of `cluster init --restore`.
type clusterRestoreFlags struct {
	setup.Restore
	snapshot, from, feed string
}

func (r *clusterRestoreFlags) register(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.Dir, "restore", "", "offline folder of a cluster whose region has lost all servers; needs --snapshot or --object-store")
	f.StringVar(&r.snapshot, "snapshot", "", "with --restore: the region's latest snapshot")
	f.StringVar(&r.from, "from", "", "with --restore: "+fromUsage)
	f.StringVar(&r.feed, "feed", "", "with --restore: a machine's feed.json, to keep newer apps and revoked machines")
	f.BoolVar(&r.DryRun, "dry-run", false, "with --restore: list the effects, and change nothing")
	f.BoolVar(&r.Force, "force", false, "with --restore: accept unreadable secrets and orphaned machines")
}

func (r *clusterRestoreFlags) used(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"restore", "snapshot", "from", "feed", "dry-run", "force"}, cmd.Flags().Changed)
}

func (r *clusterRestoreFlags) run(cmd *cobra.Command, h *setup.Host, roles []starling.Role) (err error) {
	if r.Dir == "" || r.snapshot == "" && h.ObjectStore.Block == nil {
		return exit.BadInput(errors.New("a restore needs both --restore DIR and --snapshot FILE, or --object-store FILE in place of the snapshot"))
	}
	if r.snapshot != "" && r.from != "" {
		return exit.BadInput(errors.New("--from selects a snapshot in the object store: omit it or --snapshot"))
	}
	if cmd.Flags().Changed("cluster") || cmd.Flags().Changed("region") {
		return exit.BadInput(errors.New("a restore takes the names of the cluster and the region from the backup: omit --cluster and --region"))
	}
	if r.CA, err = keyfiles.LoadCA(r.Dir); err != nil {
		return starling.Advise(err, "--restore needs the offline folder that `starling cluster init` wrote")
	}
	if r.Backup, err = r.readBackup(cmd.Context(), h); err != nil {
		return err
	}
	if r.Source, err = r.digest(); err != nil {
		return err
	}
	r.Risks, r.Identify = node.RestoreRisks, node.Identify
	r.Print = func(changes []starling.RestoreChange) error { return snapshotcmd.PrintChanges(h.Out, changes) }
	if h.ObjectStore.Block == nil {
		return h.Restore(cmd.Context(), r.Restore, roles)
	}
	check, err := newRestoreCheck(&r.Restore, h.Flags[objectStoreFlag])
	if err != nil {
		return err
	}
	r.CheckStore = check.run
	err = h.Restore(cmd.Context(), r.Restore, roles)
	return cmp.Or(err, check.printWarnings(cmd.ErrOrStderr())) // last, so that they stay on the screen
}

// digest identifies the contents of the snapshot and the feed.
func (r *clusterRestoreFlags) digest() (starling.Digest, error) {
	sum := sha256.New()
	sum.Write([]byte(r.StoredKey))
	for _, name := range []string{r.snapshot, r.feed} {
		if name == "" {
			continue
		}
		file, err := os.Open(name)
		if err == nil {
			_, err = io.Copy(sum, file)
			err = errors.Join(err, file.Close())
		}
		if err != nil {
			return starling.Digest{}, err
		}
	}
	return starling.Digest(sum.Sum(nil)), nil
}

func (r *clusterRestoreFlags) readBackup(ctx context.Context, h *setup.Host) (b raftfsm.Backup, err error) {
	read := func(file *os.File, err error) (raftfsm.Backup, error) {
		if err != nil {
			return raftfsm.Backup{}, err
		}
		b, err := raftfsm.ReadBackup(snapshotcmd.FromStart(file), "")
		return b, errors.Join(err, file.Close())
	}
	if r.snapshot == "" {
		content, err := r.openStored(ctx, h)
		if err != nil {
			return b, err
		}
		if b, err = raftfsm.ReadBackup(content, ""); err != nil {
			return b, fmt.Errorf("%s cannot be restored: %w", r.StoredKey, err)
		}
	} else if b, err = read(os.Open(r.snapshot)); err != nil {
		return b, fmt.Errorf("%s cannot be restored: %w", r.snapshot, err)
	}
	if r.feed == "" {
		return b, nil
	}
	if b, err = read(snapshotcmd.AddFeed(b, r.feed, filepath.Join(r.Dir, keyfiles.CA))); err != nil {
		return b, fmt.Errorf("--feed %s: %w", r.feed, err)
	}
	return b, nil
}

// openStored selects the snapshot for a restore. A repeated command continues with the same one, although the restored
// server has written newer ones by then.
func (r *clusterRestoreFlags) openStored(ctx context.Context, h *setup.Host) (content io.Reader, err error) {
	if err := h.ListStore(ctx, r.CA.Cluster()); err != nil {
		return nil, err
	}
	from, err := h.RestoredKey()
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(from, r.from) {
		from = r.from
	}
	if r.StoredKey, content, err = openStoredSnapshot(ctx, h.Flags[objectStoreFlag], r.Dir, from); err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(h.Out, "snapshot:", r.StoredKey)
	return content, err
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
