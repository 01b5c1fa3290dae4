//go:build !linux

package agentcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
)

func PrepareProcess(string) (code int, done bool) { return 0, false }

func RunKeeper(context.Context, []string) (code int, done bool) { return 0, false }

func Agent() *cobra.Command { return command.LinuxOnly("agent") }

func WaitReady() *cobra.Command { return command.LinuxOnly("wait-ready") }
