// Package follow submits a deployment, shows its progress until it ends, and prints the result.
package follow

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// UpgradeApp is the app whose deployments are upgrades.
const UpgradeApp = "starling-upgrade"

// Deployment shows a deployment, of which events come after an id, until it has ended and turns its end into an exit code.
func Deployment(cmd *cobra.Command, c *client.Client, a *command.Flags, d *starling.Deployment, after string, detach bool) error {
	finishWarning := warnOfWrittenFiles(cmd, c, d)
	if detach {
		finishWarning()
		return PrintSubmitted(cmd, a, d)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	warnOfOrder := watchCommitOrder(ctx, cmd, c, d)
	end, err := AwaitEnd(cmd, c, a, d, after)
	finishWarning()
	if err != nil {
		return err
	}
	warnOfOrder(end)
	cmd.PrintErr(console.Style(cmd).FailedWorkerNote(end))
	merged := console.IsMergedOutput(cmd)
	if merged && !a.JSON && end.Phase == starling.PhaseSucceeded { // the summary stays last for scripts
		cmd.PrintErr(closedRouteWarning(cmd, c, end) + addressesText(cmd, c, end))
	}
	why := &starling.Why{}
	if !a.JSON {
		why = FailureOf(cmd, c, end)
	}
	if details := console.Style(cmd).FailureText(why); merged {
		cmd.PrintErr(details)
	} else {
		defer cmd.PrintErr(details)
	}
	if a.JSON {
		if err := PrintDeploymentJSON(cmd.OutOrStdout(), end); err != nil {
			return err
		}
	} else if err := PrintResult(cmd, c, end, why); err != nil {
		return err
	} else if end.RevertedBy == "" {
		fmt.Fprint(cmd.OutOrStdout(), view.WatchLine(end.WatchedUntil()))
	}
	if end.Phase != starling.PhaseSucceeded {
		return ExitFor(end.Phase)
	}
	if text := view.Shortfall(end); text != "" {
		return exit.With(exit.Failed, text)
	}
	if !a.JSON && !merged { // on standard error, because scripts read the last line of standard output
		cmd.PrintErr(closedRouteWarning(cmd, c, end) + addressesText(cmd, c, end))
	}
	return nil
}

// PrintDeploymentJSON adds the kind, which is derived and therefore not a field of the record.
func PrintDeploymentJSON(w io.Writer, d *starling.Deployment) error {
	return console.PrintJSON(w, struct {
		*starling.Deployment
		Kind starling.DeploymentKind `json:"kind"`
	}{d, d.Kind()})
}

// PrintSubmitted prints a new deployment's ID, or its record with --json.
func PrintSubmitted(cmd *cobra.Command, a *command.Flags, d *starling.Deployment) error {
	if a.JSON {
		return PrintDeploymentJSON(cmd.OutOrStdout(), d)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), d.ID)
	return err
}

// AwaitEnd shows the progress of a deployment or build, and returns its final record.
func AwaitEnd(cmd *cobra.Command, c *client.Client, a *command.Flags, d *starling.Deployment, after string) (*starling.Deployment, error) {
	f := &follower{client: c, id: d.ID, after: after, story: view.NewStory(d, view.Style{}), screen: &lineScreen{cmd.ErrOrStderr()}}
	if stderr, ok := cmd.ErrOrStderr().(*os.File); ok && console.CanDraw(stderr) && !a.JSON {
		f.screen = newLiveScreen(stderr, console.IsVerbose(cmd))
		f.story = view.NewStory(d, console.StyleOf(stderr))
		f.story.ResultFollows = console.WritesToTerminal(cmd.OutOrStdout()) && !d.IsBuild()
	}
	end, err := f.run(cmd.Context(), d)
	f.screen.close()
	if err != nil && cmd.Context().Err() != nil {
		return nil, goesOn(cmd, d.ID)
	}
	return end, err
}

// Progress shows a deployment on out, outside any command, and returns its final record.
func Progress(ctx context.Context, c *client.Client, d *starling.Deployment, out io.Writer) (*starling.Deployment, error) {
	f := &follower{client: c, id: d.ID, story: view.NewStory(d, view.Style{}), screen: &lineScreen{out}}
	if file, ok := out.(*os.File); ok && console.CanDraw(file) {
		f.screen = newLiveScreen(file, true)
	}
	end, err := f.run(ctx, d)
	f.screen.close()
	return end, err
}

// ExitFor returns the silent error that gives a deployment's last phase its exit code, or nil for success.
func ExitFor(end starling.Phase) error {
	switch end {
	case starling.PhaseSucceeded:
		return nil
	case starling.PhaseCancelled:
		return exit.With(exit.Cancelled, "")
	}
	return exit.With(exit.Failed, "")
}

// goesOn returns the error for a command that was interrupted while following a deployment, which continues.
func goesOn(cmd *cobra.Command, id string) error {
	return exit.With(exit.Interrupted, fmt.Sprintf("interrupted, but deployment %[1]s continues\n"+
		"  to see it:    starling status %[1]s%[2]s\n"+
		"  to cancel it: starling cancel %[1]s%[2]s", id, command.ServerFlags(cmd)))
}
