//go:build linux

package cli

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

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/node"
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
		return usageError{errors.New("a restore needs both --restore DIR and --snapshot FILE, or --object-store FILE in place of the snapshot")}
	}
	if r.snapshot != "" && r.from != "" {
		return usageError{errors.New("--from selects a snapshot in the object store: omit it or --snapshot")}
	}
	if cmd.Flags().Changed("cluster") || cmd.Flags().Changed("region") {
		return usageError{errors.New("a restore takes the names of the cluster and the region from the backup: omit --cluster and --region")}
	}
	if r.CA, err = loadCA(r.Dir); err != nil {
		return starling.Advise(err, "--restore needs the offline folder that `starling cluster init` wrote")
	}
	if r.Backup, err = r.readBackup(cmd.Context(), h); err != nil {
		return err
	}
	if r.Source, err = r.digest(); err != nil {
		return err
	}
	r.Risks, r.Identify = node.RestoreRisks, node.Identify
	r.Print = func(changes []starling.RestoreChange) error { return printRestoreChanges(h.Out, changes) }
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
		b, err := raftfsm.ReadBackup(fromStart(file), "")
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
	if b, err = read((&restoreFlags{feed: r.feed, ca: filepath.Join(r.Dir, caFile)}).addFeed(b)); err != nil {
		return b, fmt.Errorf("--feed %s: %w", r.feed, err)
	}
	return b, nil
}

func regionKeys(cfg *node.Config, file string) setup.RegionKeys {
	k := setup.RegionKeys{Region: cfg.Region, AgentFile: file, Keyring: filepath.Join(cfg.DataDir, "keyring.json")}
	k.Gossip, k.Seal, k.CA, k.Upgrade = cfg.KeyFiles()
	if cfg.Gossip != nil {
		k.InlineGossip = cfg.Gossip.Key
	}
	return k
}

func clusterSaveKeysCommand() *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "save-keys DIR", Short: "Add this server's gossip and seal keys to the offline folder", Args: exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := loadAgentFiles(cmd.Context(), []string{file})
			if err != nil {
				return usageError{err}
			}
			if !slices.Contains(cfg.Roles(), starling.RoleServer) {
				return usageError{fmt.Errorf("%s is not the file of a server: run this on one", file)}
			}
			if err := regionKeys(cfg, file).Save(args[0]); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "saved the keys of region %s in %s; keep them offline with the CA key\n", cfg.Region, args[0])
			return err
		},
	}
	c.Flags().StringVar(&file, "config", setup.ConfigDir+"/agent.hcl", "agent file of the server")
	return c
}

func clusterRefreshUnitsCommand() *cobra.Command {
	return &cobra.Command{
		Use: "refresh-units", Short: "Update the systemd units that init or join wrote, unless they were edited", Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			updated, err := setup.RefreshUnits(cmd.Context())
			if err == nil && len(updated) > 0 {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), "updated", updated)
			}
			return err
		},
	}
}

const (
	objectStoreFlag = "object-store"
	fromUsage       = "directory or snapshot in the object store (default: the newest snapshot of the only directory)"
)

// useObjectStore makes a host install the object_store block in file, which may be "".
func useObjectStore(h *setup.Host, file string) error {
	if file == "" {
		return nil
	}
	store, err := node.LoadObjectStore(file)
	if err != nil {
		return usageError{err}
	}
	if h.StoreProbe, err = store.Probe(); err != nil {
		return err
	}
	h.ObjectStore, err = store.Files()
	return err
}

// openStoredSnapshot returns the key and the content of a snapshot that the keys in an offline folder authenticate.
func openStoredSnapshot(ctx context.Context, storeFile, offline, from string) (string, io.Reader, error) {
	store, err := node.LoadObjectStore(storeFile)
	if err != nil {
		return "", nil, usageError{err}
	}
	ca, err := loadCA(offline)
	if err != nil {
		return "", nil, err
	}
	return store.OpenSnapshot(ctx, ca.Cluster(), from, func(region string) ([]string, error) { return setup.SnapshotKeys(offline, region) })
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

func clusterFetchSnapshotCommand() *cobra.Command {
	var storeFile, offline, from string
	c := &cobra.Command{
		Use: "fetch-snapshot FILE", Short: "Save a decrypted snapshot from the object store", Args: exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			key, content, err := openStoredSnapshot(cmd.Context(), storeFile, offline, from)
			if err != nil {
				return err
			}
			write := func(w io.Writer) error { _, err := io.Copy(w, content); return err }
			if args[0] == stdio {
				return write(cmd.OutOrStdout())
			}
			if err := replaceFile(args[0], 0o600, write); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "saved %s as %s\n", key, args[0])
			return err
		},
	}
	c.Flags().StringVar(&storeFile, objectStoreFlag, setup.ConfigDir+"/agent.hcl", "file with an object_store block")
	c.Flags().StringVar(&offline, "offline", setup.OfflineDir, "offline folder with the CA and the region's keys")
	c.Flags().StringVar(&from, "from", "", fromUsage)
	return c
}
