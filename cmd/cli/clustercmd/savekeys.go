//go:build linux

package clustercmd

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
		Use: "save-keys DIR", Short: "Add this server's gossip and seal keys to the offline folder", Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := agentcmd.LoadFiles(cmd.Context(), []string{file})
			if err != nil {
				return exit.BadInput(err)
			}
			if !slices.Contains(cfg.Roles(), starling.RoleServer) {
				return exit.BadInput(fmt.Errorf("%s is not the file of a server: run this on one", file))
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
