//go:build !linux

package auditcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func auditVerifyCommand() *cobra.Command { return command.LinuxOnly("verify") }
