// Package deploycmd has the commands that start or control a deployment: build, deploy, plan, promote, rollback, approve,
// pause, resume, cancel and abort.
package deploycmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const skipUnreachableUsage = "do not wait for unreachable regions; they keep their release, and catch up when they return"

// Deploy returns `starling deploy`.
func Deploy() *cobra.Command {
	var sub starling.Submission
	var artifact string
	var detach, current bool
	var settings applycmd.LocalSettings
	c := command.API("deploy [APP]", "Deploy a commit, an image or an artifact and wait for the result", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			sub.App = args[0]
			var err error
			if sub.Artifact, err = starling.ParseDigest(artifact); err != nil {
				return exit.BadInput(fmt.Errorf("--artifact: %w", err))
			}
			if err := starling.CheckIgnoreMetrics(sub.IgnoreMetrics); err != nil {
				return exit.BadInput(err)
			}
			named := sub.Image != "" || sub.SHA != "" || sub.Ref != "" || !sub.Artifact.IsZero()
			if current && named {
				return exit.BadInput(errors.New("--current deploys the running release and cannot be used with --sha, --ref, --image or --artifact"))
			} else if current {
				if sub.SHA, sub.Artifact, err = running(cmd.Context(), c, args[0]); err != nil {
					return err
				}
			} else if !named {
				if sub.SHA, err = workdir.HeadSHA(cmd.Context()); err != nil {
					return exit.BadInput(err)
				}
			}
			if err := settings.Settle(cmd, c, a, sub.App); err != nil {
				return err
			}
			if sub.IdempotencyKey == "" {
				sub.IdempotencyKey = rand.Text() // so that our own retries never deploy twice
			}
			after := follow.EventsUntilNow(cmd.Context(), c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Submit(ctx, sub) })
			if err != nil {
				return err
			}
			var local []string
			if !current {
				local = workdir.UncommittedChanges(cmd.Context(), sub.SHA, sub.Ref)
			}
			if err := console.PrintWarnings(console.Notes(cmd), append(d.Warnings, local...)); err != nil {
				return err
			}
			return follow.Deployment(cmd, c, a, d, after, detach)
		})
	c.Long = c.Short + ".\n\nWithout APP, it deploys the app of ./starling.hcl. " + applycmd.LocalSettingsHelp
	settings.AddFlags(c)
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
	console.AddVerboseFlag(c)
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
