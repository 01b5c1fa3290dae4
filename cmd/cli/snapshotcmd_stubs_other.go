//go:build !linux

package cli

import "github.com/spf13/cobra"

func snapshotCommand() *cobra.Command { return linuxCommand("snapshot") }
