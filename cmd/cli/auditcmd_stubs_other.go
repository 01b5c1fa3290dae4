//go:build !linux

package cli

import "github.com/spf13/cobra"

func auditVerifyCommand() *cobra.Command { return linuxCommand("verify") }
