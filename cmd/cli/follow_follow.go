package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// upgradeApp is the app whose deployments are upgrades.
const upgradeApp = "starling-upgrade"

// follow shows a deployment, of which events come after an id, until it has ended and turns its end into an exit code.
func follow(cmd *cobra.Command, c *client.Client, a *apiFlags, d *starling.Deployment, after string, detach bool) error {
	finishWarning := warnOfWrittenFiles(cmd, c, d)
	if detach {
		finishWarning()
		return printSubmitted(cmd, a, d)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	warnOfOrder := watchCommitOrder(ctx, cmd, c, d)
	end, err := awaitEnd(cmd, c, a, d, after)
	finishWarning()
	if err != nil {
		return err
	}
	warnOfOrder(end)
	cmd.PrintErr(outputStyle(cmd).FailedWorkerNote(end))
	merged := isMergedOutput(cmd)
	if merged && !a.json && end.Phase == starling.PhaseSucceeded { // the summary stays last for scripts
		cmd.PrintErr(closedRouteWarning(cmd, c, end) + addressesText(cmd, c, end))
	}
	why := &starling.Why{}
	if !a.json {
		why = failureOf(cmd, c, end)
	}
	if details := outputStyle(cmd).FailureText(why); merged {
		cmd.PrintErr(details)
	} else {
		defer cmd.PrintErr(details)
	}
	if a.json {
		if err := printDeploymentJSON(cmd.OutOrStdout(), end); err != nil {
			return err
		}
	} else if err := printResult(cmd, c, end, why); err != nil {
		return err
	} else if end.RevertedBy == "" {
		fmt.Fprint(cmd.OutOrStdout(), view.WatchLine(end.WatchedUntil()))
	}
	if end.Phase != starling.PhaseSucceeded {
		return exitFor(end.Phase)
	}
	if text := view.Shortfall(end); text != "" {
		return &exitError{exitFailed, text}
	}
	if !a.json && !merged { // on standard error, because scripts read the last line of standard output
		cmd.PrintErr(closedRouteWarning(cmd, c, end) + addressesText(cmd, c, end))
	}
	return nil
}

// printDeploymentJSON adds the kind, which is derived and therefore not a field of the record.
func printDeploymentJSON(w io.Writer, d *starling.Deployment) error {
	return printJSON(w, struct {
		*starling.Deployment
		Kind starling.DeploymentKind `json:"kind"`
	}{d, d.Kind()})
}

func printSubmitted(cmd *cobra.Command, a *apiFlags, d *starling.Deployment) error {
	if a.json {
		return printDeploymentJSON(cmd.OutOrStdout(), d)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), d.ID)
	return err
}

// awaitEnd shows the progress of a deployment or build, and returns its final record.
func awaitEnd(cmd *cobra.Command, c *client.Client, a *apiFlags, d *starling.Deployment, after string) (*starling.Deployment, error) {
	f := &follower{client: c, id: d.ID, after: after, story: view.NewStory(d, view.Style{}), screen: &lineScreen{cmd.ErrOrStderr()}}
	if stderr, ok := cmd.ErrOrStderr().(*os.File); ok && canDraw(stderr) && !a.json {
		f.screen = newLiveScreen(stderr, isVerbose(cmd))
		f.story = view.NewStory(d, styleOf(stderr))
		f.story.ResultFollows = writesToTerminal(cmd.OutOrStdout()) && !d.IsBuild()
	}
	end, err := f.run(cmd.Context(), d)
	f.screen.close()
	if err != nil && cmd.Context().Err() != nil {
		return nil, goesOn(cmd, d.ID)
	}
	return end, err
}

func exitFor(end starling.Phase) error {
	switch end {
	case starling.PhaseSucceeded:
		return nil
	case starling.PhaseCancelled:
		return &exitError{exitCancelled, ""}
	}
	return &exitError{exitFailed, ""}
}

// goesOn returns the error for a command that was interrupted while following a deployment, which continues.
func goesOn(cmd *cobra.Command, id string) error {
	return &exitError{exitInterrupted, fmt.Sprintf("interrupted, but deployment %[1]s continues\n"+
		"  to see it:    starling status %[1]s%[2]s\n"+
		"  to cancel it: starling cancel %[1]s%[2]s", id, serverFlags(cmd))}
}
