//go:build !linux

package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func artifactPushCommand() *cobra.Command { return linuxCommand("push") }

func artifactPullCommand() *cobra.Command { return linuxCommand("pull") }

func exportAttestation(context.Context, *client.Client, *starling.Attestation, string) error {
	return needsLinux("--dir")
}
