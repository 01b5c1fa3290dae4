package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/completion"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cmdline"
)

// Stdio is a command's standard input, output and error.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}

// Main runs the program with the process's arguments and exits. linkedVersion is empty unless the linker set it.
func Main(linkedVersion string) {
	version = linkedVersion
	if code, done := agentcmd.PrepareProcess(programVersion()); done {
		os.Exit(code)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code, done := agentcmd.RunKeeper(ctx, os.Args[1:])
	if !done {
		code = Run(ctx, os.Args[1:], os.Getenv, Stdio{os.Stdin, os.Stdout, os.Stderr})
	}
	stop()
	os.Exit(code)
}

// Run executes one command line and returns its exit code. Client commands may run concurrently.
//
// Commands read their settings from env. Properties of the host (TERM, NO_COLOR, the user's configuration
// directory), agents and child processes use the environment of the process.
func Run(ctx context.Context, args []string, env command.Env, stdio Stdio) int {
	root := newRoot()
	root.SetIn(stdio.In)
	root.SetOut(stdio.Out)
	root.SetErr(stdio.Err)
	cmdline.Walk(root, func(c *cobra.Command) {
		completion.Add(c)
		env.SetFlagDefaults(c)
	})
	err := cmdline.Execute(command.WithEnv(ctx, env), root, args)
	if err != nil && err.Error() != "" {
		fmt.Fprint(stdio.Err, command.ErrorText(console.StyleOf(stdio.Err), err))
	}
	return exit.Code(err)
}
