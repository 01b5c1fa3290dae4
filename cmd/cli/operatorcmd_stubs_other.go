//go:build !linux

package cli

import "github.com/spf13/cobra"

func upgradeCommand() *cobra.Command { return linuxCommand("upgrade") }

func upgradeKeyCommand() *cobra.Command { return linuxCommand("upgrade-key") }

func recoverCommand() *cobra.Command { return linuxCommand("recover") }
