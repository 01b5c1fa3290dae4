//go:build !linux

package artifactcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func artifactPushCommand() *cobra.Command { return command.LinuxOnly("push") }

func artifactPullCommand() *cobra.Command { return command.LinuxOnly("pull") }

func exportAttestation(context.Context, *client.Client, *starling.Attestation, string) error {
	return command.NeedsLinux("--dir")
}
