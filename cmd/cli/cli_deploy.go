package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pollEvery is how often a waiting command asks for the state.
const pollEvery = 250 * time.Millisecond

// upgradeApp is the app whose deployments are upgrades.
const upgradeApp = "starling-upgrade"

const skipUnreachableUsage = "do not wait for unreachable regions; they keep their release, and catch up when they return"

func deployCommand() *cobra.Command {
	var sub starling.Submission
	var artifact string
	var detach, current bool
	var settings localSettings
	c := apiCommand("deploy [APP]", "Deploy a commit, an image or an artifact and wait for the result", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			sub.App = args[0]
			var err error
			if sub.Artifact, err = starling.ParseDigest(artifact); err != nil {
				return usageError{fmt.Errorf("--artifact: %w", err)}
			}
			if err := starling.CheckIgnoreMetrics(sub.IgnoreMetrics); err != nil {
				return usageError{err}
			}
			named := sub.Image != "" || sub.SHA != "" || sub.Ref != "" || !sub.Artifact.IsZero()
			if current && named {
				return usageError{errors.New("--current deploys the running release and cannot be used with --sha, --ref, --image or --artifact")}
			} else if current {
				if sub.SHA, sub.Artifact, err = running(cmd.Context(), c, args[0]); err != nil {
					return err
				}
			} else if !named {
				if sub.SHA, err = headSHA(cmd.Context()); err != nil {
					return usageError{err}
				}
			}
			if err := settings.settle(cmd, c, a, sub.App); err != nil {
				return err
			}
			if sub.IdempotencyKey == "" {
				sub.IdempotencyKey = rand.Text() // so that our own retries never deploy twice
			}
			after := eventsUntilNow(cmd.Context(), c)
			d, err := submitWithRetry(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Submit(ctx, sub) })
			if err != nil {
				return err
			}
			var local []string
			if !current {
				local = uncommittedChanges(cmd.Context(), sub.SHA, sub.Ref)
			}
			if err := printWarnings(notesOf(cmd), append(d.Warnings, local...)); err != nil {
				return err
			}
			return follow(cmd, c, a, d, after, detach)
		})
	c.Long = c.Short + ".\n\nWithout APP, it deploys the app of ./starling.hcl. " + localSettingsHelp
	settings.addFlags(c)
	f := c.Flags()
	f.BoolVar(&sub.AllowEmpty, "stop-all", false, "allow changed targets to stop the app on every machine that runs it")
	f.StringVar(&sub.SHA, "sha", "", "commit to build (default: HEAD of the repository in this directory)")
	f.StringVar(&sub.Ref, "ref", "", "tag, branch or short id to build instead of a full SHA; the worker resolves it in the app's repository")
	f.StringVar(&artifact, "artifact", "", "digest of an existing artifact to deploy")
	f.StringVar(&sub.Image, "image", "", "container image to import and deploy, from the repository in the app's source.image")
	f.IntVar(&sub.Priority, "priority", 0, "0 to 100; higher goes first")
	f.StringVar(&sub.IdempotencyKey, "idempotency-key", "", "makes a retry of this command safe")
	f.BoolVar(&sub.IgnoreFreeze, "ignore-freeze", false, "roll out despite freeze windows; your name is recorded")
	f.StringVar(&sub.IgnoreMetrics, "ignore-metrics", "", "deploy without canary and traffic analysis, and record this `reason`; needs the permission to approve")
	f.BoolVar(&sub.SkipUnreachable, "skip-unreachable", false, skipUnreachableUsage)
	f.BoolVar(&current, "current", false, "redeploy the running release with the current settings and secrets; rebuilds only if the source or build block, git credentials, a build secret or a tag that the build read changed")
	f.BoolVar(&sub.Rebuild, "rebuild", false, "build the commit even if it was built before")
	f.BoolVar(&sub.ForwardOnly, "forward-only", false, "refuse a commit that is older than one which the app runs or is about to run")
	f.BoolVar(&detach, "detach", false, "return without waiting for the result")
	addVerboseFlag(c)
	return c
}

// running returns the release that an app's machines are to run: its commit, or its artifact if that was deployed.
func running(ctx context.Context, c *client.Client, app string) (sha string, artifact starling.Digest, err error) {
	goal, err := c.Goal(ctx, app)
	if err != nil {
		return "", artifact, fmt.Errorf("--current: %w", err)
	}
	d, err := c.Deployment(ctx, goal.Deployment)
	switch {
	case errors.Is(err, starling.ErrNotFound): // it was long ago
		return "", goal.Artifact, nil
	case err != nil:
		return "", artifact, fmt.Errorf("--current: %w", err)
	case d.SHA == "", d.Promotion != nil:
		return "", goal.Artifact, nil
	}
	return d.SHA, artifact, nil
}

const (
	submitTimeout = 30 * time.Second // how long a submission is repeated while no server answers
	submitGrace   = 3 * time.Second  // how long its answer is waited for after Ctrl-C: it has the deployment's ID
)

// submitWithRetry repeats a submission while no server answers. The idempotency key in the request makes that safe.
func submitWithRetry[T any](cmd *cobra.Command, a *apiFlags, submit func(context.Context) (*T, error)) (*T, error) {
	ctx := cmd.Context()
	if ctx.Err() != nil {
		return nil, &exitError{exitInterrupted, "interrupted: nothing was submitted"}
	}
	asking, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(submitGrace, giveUp) })()
	pausing, cancel := context.WithTimeout(ctx, submitTimeout) // an attempt that is under way may take longer
	defer cancel()
	pause := retry.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for said := false; ; {
		d, err := submit(asking)
		if err == nil || !errors.Is(err, starling.ErrUnavailable) && asking.Err() == nil {
			return d, err
		}
		if e, ok := errors.AsType[*client.Error](err); ok && e.UnreachableHome != "" {
			return nil, err
		}
		if hint := a.unreachedHint(envOf(cmd.Context()), err); hint != "" && !said && ctx.Err() == nil {
			said = true
			fmt.Fprintf(cmd.ErrOrStderr(), "no server is reachable; retrying for %s\nhint: %s\n", submitTimeout, hint)
		}
		if late := pause.Wait(pausing); ctx.Err() != nil {
			return nil, starling.Advise(&exitError{exitInterrupted, "interrupted before a server answered: the deployment may have been submitted"},
				"run starling status%s to check", serverFlags(cmd))
		} else if late != nil {
			return nil, err
		}
	}
}

// eventsUntilNow returns an event's id such that all that happens from now on comes after it;
// "" if the server does not tell.
func eventsUntilNow(ctx context.Context, c *client.Client) string {
	l, err := c.Leader(ctx)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%d.%d@%s", l.Index, math.MaxInt32, l.Region)
}

func headSHA(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--verify", "HEAD").Output()
	if err != nil {
		return "", errors.New("this directory is not a git repository: choose what to deploy with --sha, --ref, --image or --artifact, or use --current for the running release")
	}
	return strings.TrimSpace(string(out)), nil
}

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

func statusCommand() *cobra.Command {
	var app string
	var all, timeline, check bool
	c := regionalCommand("status [APP|ID]", "Show an app, a deployment, or all active deployments and problems", atMostOneArg,
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			if check {
				return checkStatus(cmd, c, a, cmp.Or(append(args, app)...))
			}
			if len(args) == 1 && !strings.HasPrefix(args[0], "d-") { // a search for an unknown deployment waits for other regions
				if err := showAppStatus(cmd, c, a, args[0], starling.ErrNotFound); !errors.Is(err, starling.ErrNotFound) {
					return err
				}
			}
			if len(args) == 1 {
				d, err := c.Deployment(cmd.Context(), args[0])
				if errors.Is(err, starling.ErrUnavailable) {
					known, serr := c.Stale().Deployment(cmd.Context(), args[0])
					if serr != nil {
						return err
					}
					fmt.Fprintf(cmd.ErrOrStderr(), "showing this server's last known state: %v\n", err)
					d, err = known, nil
				}
				if errors.Is(err, starling.ErrNotFound) {
					return showAppStatus(cmd, c, a, args[0], err)
				}
				if err != nil {
					return err
				}
				if a.json {
					return printDeploymentJSON(cmd.OutOrStdout(), d)
				}
				why := failureOf(cmd, c, d)
				defer cmd.PrintErr(outputStyle(cmd).FailureText(why))
				if err := errors.Join(printResult(cmd, c, d, why), showTraffic(cmd, c, d), printWarnings(notesOf(cmd), d.Warnings), showAilments(cmd, c, func(x *starling.Ailment) bool { return x.Deployment == d.ID })); err != nil || !timeline {
					return err
				}
				return show(cmd, view.Timeline(d, time.Now()))
			}
			return showOverview(cmd, c, a, app, all)
		})
	c.Flags().StringVar(&app, "app", "", "only deployments of this app")
	c.Flags().BoolVar(&all, "all", false, "include finished deployments")
	c.Flags().Bool("full", false, "list every active deployment and problem, as when the output is not a terminal")
	c.Flag("region").Usage = "ask this region for warnings and unhealthy apps; other regions know only the first of them"
	c.Flags().BoolVar(&check, "check", false, "exit 1 unless all machines, or those of APP, are known to run what was asked for")
	c.Flags().BoolVar(&timeline, "timeline", false, "draw a timeline of the deployment")
	addVerboseFlag(c)
	return c
}

func actionCommand(action starling.Action, short string) *cobra.Command {
	var o starling.ActionOptions
	c := apiCommand(string(action)+" ID", short, exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			return act(cmd, c, a, args[0], action, o)
		})
	addVerboseFlag(c)
	f := c.Flags()
	if action == starling.ActionResume {
		f.StringVar(&o.IgnoreMetrics, "ignore-metrics", "", "continue without canary analysis, and record this `reason`")
	}
	switch action {
	case starling.ActionResume:
		f.BoolVar(&o.IgnoreFreeze, "ignore-freeze", false, "continue despite freeze windows; your name is recorded")
	case starling.ActionCancel, starling.ActionAbort:
		f.StringVar(&o.Reason, "reason", "", "reason to record")
	}
	return c
}

func act(cmd *cobra.Command, c *client.Client, a *apiFlags, id string, action starling.Action, o starling.ActionOptions) error {
	d, err := c.ActWith(cmd.Context(), id, action, o)
	if err != nil {
		return err
	}
	if a.json {
		return printDeploymentJSON(cmd.OutOrStdout(), d)
	}
	return show(cmd, outputStyle(cmd).Acted(d))
}
