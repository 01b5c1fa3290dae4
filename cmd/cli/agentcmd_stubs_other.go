//go:build !linux

package cli

import (
	"context"

	"github.com/spf13/cobra"
)

func prepareProcess() (code int, done bool) { return 0, false }

func runKeeper(context.Context, []string) (code int, done bool) { return 0, false }

func notLetInCode(error) int { return 0 }

func agentCommand() *cobra.Command { return linuxCommand("agent") }

func nodeWaitReadyCommand() *cobra.Command { return linuxCommand("wait-ready") }
