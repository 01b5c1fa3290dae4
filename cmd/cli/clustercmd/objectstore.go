//go:build linux

package clustercmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/node"
)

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
		return exit.BadInput(err)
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
		return "", nil, exit.BadInput(err)
	}
	ca, err := keyfiles.LoadCA(offline)
	if err != nil {
		return "", nil, err
	}
	return store.OpenSnapshot(ctx, ca.Cluster(), from, func(region string) ([]string, error) { return setup.SnapshotKeys(offline, region) })
}

func clusterFetchSnapshotCommand() *cobra.Command {
	var storeFile, offline, from string
	c := &cobra.Command{
		Use: "fetch-snapshot FILE", Short: "Save a decrypted snapshot from the object store", Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			key, content, err := openStoredSnapshot(cmd.Context(), storeFile, offline, from)
			if err != nil {
				return err
			}
			write := func(w io.Writer) error { _, err := io.Copy(w, content); return err }
			if args[0] == fileio.Stdio {
				return write(cmd.OutOrStdout())
			}
			if err := fileio.Replace(args[0], 0o600, write); err != nil {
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
