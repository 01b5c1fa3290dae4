//go:build !linux

package snapshotcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func Snapshot() *cobra.Command { return command.LinuxOnly("snapshot") }
