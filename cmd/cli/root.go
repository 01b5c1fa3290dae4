// Package cli is the command line of the starling program. [Main] is the program's entry point, and [Run] executes
// one command line in the calling process.
//
// Commands are in cli_*.go, by their first word. What `starling deploy`
// shows of a deployment comes from follow.go (what it hears) and progress.go (the screen). Package view makes the text of results.
// dev_example.go is the app that `starling dev` begins with, tour.go the demo.
//
// On macOS and Windows it is the client alone: files that import a part of the agent are built for Linux only, and
// main_other.go says so in place of their commands.
package cli

import (
	"github.com/spf13/cobra"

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
		return starling.Advise(usageError{err}, "%s --help lists the flags", cmd.CommandPath())
	})
	root.AddCommand(
		agentCommand(), clusterCommand(), doctorCommand(), devCommand(), manCommand(), versionCommand(), loginCommand(), logoutCommand(),
		initCommand(), appCommand(), buildCommand(), deployCommand(), statusCommand(), whyCommand(), logsCommand(), runCommand(), jobCommand(), serveCommand(), rollbackCommand(),
		actionCommand(starling.ActionCancel, "Cancel a deployment; machines return to the previous release"),
		planCommand(), approveCommand(), historyCommand(), auditCommand(),
		actionCommand(starling.ActionPause, "Pause a rollout at its current wave"),
		actionCommand(starling.ActionResume, "Resume a paused rollout"),
		promoteCommand(),
		actionCommand(starling.ActionAbort, "Fail a deployment now; with auto_revert, machines return to the previous release"),
		artifactCommand(), serverCommand(), nodeCommand(), cellCommand(), regionCommand(), operatorCommand(),
		tlsCommand(), aclCommand(), secretCommand(), webhookCommand(), notifyCommand(),
	)
	cmdline.Walk(root, takeEnvironment)
	groupCommands(root)
	addExamples(root)
	return root
}
