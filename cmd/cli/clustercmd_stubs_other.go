//go:build !linux

package cli

import "github.com/spf13/cobra"

func clusterCommand() *cobra.Command { return linuxCommand("cluster") }

func doctorCommand() *cobra.Command { return linuxCommand("doctor") }
