package deploycmd

import (
	"cmp"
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

// Build returns `starling build`.
func Build() *cobra.Command {
	var r starling.BuildRequest
	var artifact string
	var detach bool
	c := command.API("build [APP]", "Build a release for a later deployment, and print its digest", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
			r.App, r.IdempotencyKey = args[0], cmp.Or(r.IdempotencyKey, rand.Text())
			if r.Artifact, err = starling.ParseDigest(artifact); err != nil {
				return exit.BadInput(fmt.Errorf("--artifact: %w", err))
			}
			if r.Image+r.SHA+r.Ref+artifact == "" {
				if r.SHA, err = workdir.HeadSHA(cmd.Context()); err != nil {
					return exit.BadInput(errors.New("this directory is not a git repository: choose what to build with --sha, --ref, --image or --artifact"))
				}
			}
			after := follow.EventsUntilNow(cmd.Context(), c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Build(ctx, r) })
			if err != nil {
				return err
			}
			local := append(applycmd.UnappliedChanges(cmd.Context(), c, r.App), workdir.UncommittedChanges(cmd.Context(), r.SHA, r.Ref)...)
			if err := console.PrintWarnings(console.Notes(cmd), append(d.Warnings, local...)); err != nil {
				return err
			}
			if detach {
				return follow.PrintSubmitted(cmd, a, d)
			}
			return followBuild(cmd, c, a, d, after)
		})
	f := c.Flags()
	f.StringVar(&r.SHA, "sha", "", "commit to build (default: HEAD of the repository in this directory)")
	f.StringVar(&r.Ref, "ref", "", "tag, branch or short id to build instead of a full SHA")
	f.StringVar(&r.Image, "image", "", "container image to import, from the repository in the app's source.image")
	f.StringVar(&artifact, "artifact", "", "digest of an existing artifact to replicate or stage")
	f.BoolVar(&r.Stage, "stage", false, "also download and unpack it on the app's machines, which keep it for 7 days")
	f.BoolVar(&r.Rebuild, "rebuild", false, "build the commit even if it was built before")
	f.BoolVar(&r.SkipUnreachable, "skip-unreachable", false, "do not wait for unreachable regions; they fetch it when they return")
	f.StringVar(&r.IdempotencyKey, "idempotency-key", "", "makes a retry of this command safe")
	f.BoolVar(&detach, "detach", false, "print the build's ID, and return without waiting for the result")
	console.AddVerboseFlag(c)
	return c
}

// followBuild waits for a build. Standard output gets only the digest, so that a script can pass it on.
func followBuild(cmd *cobra.Command, c *client.Client, a *command.Flags, d *starling.Deployment, after string) error {
	end, err := follow.AwaitEnd(cmd, c, a, d, after)
	if err != nil {
		return err
	}
	if a.JSON {
		return cmp.Or(follow.PrintDeploymentJSON(cmd.OutOrStdout(), end), follow.ExitFor(end.Phase))
	}
	cmd.PrintErr(console.Style(cmd).Result(end, end.EndedAt))
	if end.Phase != starling.PhaseSucceeded {
		return follow.ExitFor(end.Phase)
	}
	return console.Show(cmd, end.Artifact.String()+"\n")
}
