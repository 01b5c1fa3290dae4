//go:build !linux

package command

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// LinuxOnly returns a stub for a Linux-only command, which explains why it is unavailable.
func LinuxOnly(name string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: "(on Linux only)", DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return NeedsLinux(cmd.CommandPath()) },
	}
}

// NeedsLinux returns the error for a command or flag that this system lacks.
func NeedsLinux(what string) error {
	return starling.Advise(exit.BadInput(fmt.Errorf("%s needs Linux: this is the client for %s", what, runtime.GOOS)),
		"run it on a Linux host, in a virtual machine or in WSL 2")
}
