//go:build !linux

package cli

import "github.com/spf13/cobra"

func devCommand() *cobra.Command { return linuxCommand("dev") }
