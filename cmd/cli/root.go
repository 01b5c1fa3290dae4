// Package cli is the command line of the starling program. [Main] is the program's entry point, and [Run] executes
// one command line in the calling process.
//
// This package assembles the command tree. The commands are in the packages whose names end in cmd, and cmd/README.md
// lists them with the packages that they share.
//
// On macOS and Windows the program is the client alone: files that import a part of the agent are built for Linux only,
// and each package's stubs_other.go has commands that say so.
package cli

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/accesscmd"
	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/appcmd"
	"github.com/starlingdeploy/starling/cmd/cli/artifactcmd"
	"github.com/starlingdeploy/starling/cmd/cli/auditcmd"
	"github.com/starlingdeploy/starling/cmd/cli/clustercmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/deploycmd"
	"github.com/starlingdeploy/starling/cmd/cli/devcmd"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/initcmd"
	"github.com/starlingdeploy/starling/cmd/cli/inspectcmd"
	"github.com/starlingdeploy/starling/cmd/cli/integrationcmd"
	"github.com/starlingdeploy/starling/cmd/cli/nodecmd"
	"github.com/starlingdeploy/starling/cmd/cli/operatorcmd"
	"github.com/starlingdeploy/starling/cmd/cli/servecmd"
	"github.com/starlingdeploy/starling/cmd/cli/tlscmd"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "starling",
		Short:         "Build a commit and deploy it to a fleet of machines",
		Version:       programVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return starling.Advise(exit.BadInput(err), "%s --help lists the flags", cmd.CommandPath())
	})
	root.AddCommand(
		agentcmd.Agent(), clustercmd.Cluster(), clustercmd.Doctor(), devcmd.Dev(), manCommand(), versionCommand(),
		accesscmd.Login(), accesscmd.Logout(), initcmd.Init(), appcmd.App(), deploycmd.Build(), deploycmd.Deploy(),
		inspectcmd.Status(), inspectcmd.Why(), inspectcmd.Logs(), inspectcmd.Run(), inspectcmd.Job(),
		servecmd.Serve(), deploycmd.Rollback(),
		deploycmd.Action(starling.ActionCancel, "Cancel a deployment; machines return to the previous release"),
		deploycmd.Plan(), deploycmd.Approve(), inspectcmd.History(), auditcmd.Audit(),
		deploycmd.Action(starling.ActionPause, "Pause a rollout at its current wave"),
		deploycmd.Action(starling.ActionResume, "Resume a paused rollout"),
		deploycmd.Promote(),
		deploycmd.Action(starling.ActionAbort, "Fail a deployment now; with auto_revert, machines return to the previous release"),
		artifactcmd.Artifact(), nodecmd.Server(), nodecmd.Node(), nodecmd.Cell(), nodecmd.Region(), operatorcmd.Operator(),
		tlscmd.TLS(), accesscmd.ACL(), appcmd.Secret(), integrationcmd.Webhook(), integrationcmd.Notify(),
	)
	cmdline.Walk(root, command.TakeEnvironment)
	groupCommands(root)
	addExamples(root)
	return root
}
