//go:build !linux

package cli

import (
	"context"
	"fmt"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func prepareProcess() (code int, done bool) { return 0, false }

func runKeeper(context.Context, []string) (code int, done bool) { return 0, false }

func notLetInCode(error) int { return 0 }

func restoreOwner(string, os.FileInfo) error { return nil }

func agentCommand() *cobra.Command         { return linuxCommand("agent") }
func nodeWaitReadyCommand() *cobra.Command { return linuxCommand("wait-ready") }
func upgradeCommand() *cobra.Command       { return linuxCommand("upgrade") }
func upgradeKeyCommand() *cobra.Command    { return linuxCommand("upgrade-key") }
func clusterCommand() *cobra.Command       { return linuxCommand("cluster") }
func doctorCommand() *cobra.Command        { return linuxCommand("doctor") }
func devCommand() *cobra.Command           { return linuxCommand("dev") }
func recoverCommand() *cobra.Command       { return linuxCommand("recover") }
func snapshotCommand() *cobra.Command      { return linuxCommand("snapshot") }
func auditVerifyCommand() *cobra.Command   { return linuxCommand("verify") }
func artifactPushCommand() *cobra.Command  { return linuxCommand("push") }
func artifactPullCommand() *cobra.Command  { return linuxCommand("pull") }

func exportAttestation(context.Context, *client.Client, *starling.Attestation, string) error {
	return needsLinux("--dir")
}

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
