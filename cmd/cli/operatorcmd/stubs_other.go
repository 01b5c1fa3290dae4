//go:build !linux

package operatorcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func upgradeCommand() *cobra.Command { return command.LinuxOnly("upgrade") }

func upgradeKeyCommand() *cobra.Command { return command.LinuxOnly("upgrade-key") }

func recoverCommand() *cobra.Command { return command.LinuxOnly("recover") }
