//go:build !linux

package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func Cluster() *cobra.Command { return command.LinuxOnly("cluster") }

func Doctor() *cobra.Command { return command.LinuxOnly("doctor") }
