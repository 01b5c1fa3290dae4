package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func buildCommand() *cobra.Command {
	var r starling.BuildRequest
	var artifact string
	var detach bool
	c := apiCommand("build [APP]", "Build a release for a later deployment, and print its digest", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) (err error) {
			r.App, r.IdempotencyKey = args[0], cmp.Or(r.IdempotencyKey, rand.Text())
			if r.Artifact, err = starling.ParseDigest(artifact); err != nil {
				return usageError{fmt.Errorf("--artifact: %w", err)}
			}
			if r.Image+r.SHA+r.Ref+artifact == "" {
				if r.SHA, err = headSHA(cmd.Context()); err != nil {
					return usageError{errors.New("this directory is not a git repository: choose what to build with --sha, --ref, --image or --artifact")}
				}
			}
			after := eventsUntilNow(cmd.Context(), c)
			d, err := submitWithRetry(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Build(ctx, r) })
			if err != nil {
				return err
			}
			local := append(unappliedChanges(cmd.Context(), c, r.App), uncommittedChanges(cmd.Context(), r.SHA, r.Ref)...)
			if err := printWarnings(notesOf(cmd), append(d.Warnings, local...)); err != nil {
				return err
			}
			if detach {
				return printSubmitted(cmd, a, d)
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
	addVerboseFlag(c)
	return c
}

// followBuild waits for a build. Standard output gets only the digest, so that a script can pass it on.
func followBuild(cmd *cobra.Command, c *client.Client, a *apiFlags, d *starling.Deployment, after string) error {
	end, err := awaitEnd(cmd, c, a, d, after)
	if err != nil {
		return err
	}
	if a.json {
		return cmp.Or(printDeploymentJSON(cmd.OutOrStdout(), end), exitFor(end.Phase))
	}
	cmd.PrintErr(outputStyle(cmd).Result(end, end.EndedAt))
	if end.Phase != starling.PhaseSucceeded {
		return exitFor(end.Phase)
	}
	return show(cmd, end.Artifact.String()+"\n")
}
