//go:build !linux

package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// linuxCommand returns a stub for a Linux-only command, which explains why it is unavailable.
func linuxCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: "(on Linux only)", DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return needsLinux(cmd.CommandPath()) },
	}
}

func needsLinux(what string) error {
	return starling.Advise(usageError{fmt.Errorf("%s needs Linux: this is the client for %s", what, runtime.GOOS)},
		"run it on a Linux host, in a virtual machine or in WSL 2")
}
