//go:build !linux

package devcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func Dev() *cobra.Command { return command.LinuxOnly("dev") }
