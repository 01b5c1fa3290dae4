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
	"errors"
	"fmt"
	"strings"
	_ "time/tzdata" // freezes name time zones, and the computer may have none

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Exit codes of the CLI.
const (
	exitFailed    = 1
	exitUsage     = 2
	exitCancelled = 3

	// Of a machine that the region does not let in. It is no use to start it again before somebody
	// has done something about it.
	exitRefused = 4 // its join token, its CA, its region, or an operator's word
	exitTaken   = 5 // another machine has its name
	exitClock   = 6 // its clock, or the server's
)

// exitError ends the program with a code of its own. An empty message prints nothing.
type exitError struct {
	code int
	msg  string
}

func (e *exitError) Error() string { return e.msg }

// codeError is an error that ends the program with a code of its own.
type codeError struct {
	error
	code int
}

func (e *codeError) Unwrap() error { return e.error }

// usageError is bad input that the command line has found by itself.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// told is an error for people: what is wrong, and on a line of its own what to do about it.
func told(style view.Style, err error) string {
	text, hint := strings.Replace(err.Error(), ": unavailable\n", ": unavailable: ", 1), "" // client joins it with its cause
	var problem *client.Error
	var field *starling.FieldError
	var advised *starling.Advised
	switch {
	case errors.As(err, &advised):
		hint = advised.Hint
	case errors.As(err, &problem):
		hint = problem.Hint
		text = strings.Replace(text, " ("+hint+")", "", 1) // for logs, client has it on one line
	case errors.As(err, &field):
		if hint = field.Hint; hint == "" {
			hint = starling.HintOf(field.Field)
		}
	}
	if like, ok := errors.AsType[suggestionError](err); ok {
		hint = strings.TrimSpace("did you mean " + like.app + "? " + hint)
	}
	return style.Error(text, hint)
}

func exitCode(err error) int {
	var exit *exitError
	var coded *codeError
	var usage usageError
	var misused cmdline.UsageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &exit):
		return exit.code
	case notLetInCode(err) != 0:
		return notLetInCode(err)
	case errors.As(err, &usage), errors.As(err, &misused), starling.IsInvalid(err):
		return exitUsage
	default:
		return exitFailed
	}
}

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

// group returns a command that only holds others.
func group(use, short string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(subs...)
	return c
}

// atMostOneArg is cobra.MaximumNArgs(1) with the exit code of a usage error.
func atMostOneArg(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return &exitError{exitUsage, fmt.Sprintf("expected at most one argument, got %d: %s", len(args), cmd.UseLine())}
	}
	return nil
}

// exactArgs is cobra.ExactArgs with the exit code of a usage error.
func exactArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return &exitError{exitUsage, fmt.Sprintf("wrong number of arguments: expected %d, got %d: %s", n, len(args), cmd.UseLine())}
		}
		return nil
	}
}
