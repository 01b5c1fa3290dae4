package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// notesOf returns the writer for warnings and advice: standard error, unless that would corrupt the output of --json or --quiet.
// A command that follows a deployment writes its progress there anyway, so it keeps its notes.
func notesOf(cmd *cobra.Command) io.Writer {
	follows := cmd.Flag("detach") != nil && !flagIsTrue(cmd, "detach")
	parsed := flagIsTrue(cmd, "json") || flagIsTrue(cmd, "quiet")
	if parsed && !follows && isMergedOutput(cmd) {
		return io.Discard
	}
	return cmd.ErrOrStderr()
}

func flagIsTrue(cmd *cobra.Command, name string) bool {
	flag := cmd.Flag(name)
	return flag != nil && flag.Value.String() == "true"
}

// note writes one line to notesOf(cmd). It is advice, so a failed write does not fail the command.
func note(cmd *cobra.Command, format string, args ...any) {
	_, _ = fmt.Fprintln(notesOf(cmd), view.OneLine(fmt.Sprintf(format, args...)))
}

func printWarnings(w io.Writer, warnings []string) error { return write(w, view.Warnings(warnings)) }

// warnOfSpec prints the warnings of a plan for an applied app, and of the settings in its file.
// It ignores a failure to plan: deploying warns too.
func warnOfSpec(ctx context.Context, w io.Writer, api *client.Client, written starling.App, applied *starling.App) error {
	written.Home = applied.Home
	p, err := api.Plan(ctx, starling.PlanRequest{App: applied.Name, Spec: applied})
	if err != nil {
		return printWarnings(w, appcheck.Warnings(&written, nil))
	}
	return printWarnings(w, append(p.Warnings, appcheck.Warnings(&written, p)...))
}
