package deploycmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Exit codes of plan: what it found, as terraform's and nomad's plan tell it.
const (
	exitChange = 1
	exitNoPlan = 255
)

// Plan returns `starling plan`.
func Plan() *cobra.Command {
	var req starling.PlanRequest
	var artifact, file string
	c := command.API("plan [APP]", "Show what deploy would do; exits 0 if nothing would change, 1 if something would, 255 for an error", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			req.App = args[0]
			if file == "" && !a.JSON {
				if err := console.PrintWarnings(console.Notes(cmd), applycmd.UnappliedChanges(cmd.Context(), c, req.App)); err != nil {
					return exit.Wrap(err, exitNoPlan)
				}
			}
			change, err := plan(cmd, c, a, &req, artifact, file)
			if err != nil {
				return exit.Wrap(err, exitNoPlan)
			}
			if change {
				return exit.With(exitChange, "")
			}
			return nil
		})
	f := c.Flags()
	f.StringVar(&req.SHA, "sha", "", "commit to build (default: HEAD of the repository in this directory, or else the running release)")
	f.StringVar(&req.Ref, "ref", "", "tag, branch or short id to build instead of a full SHA")
	f.StringVar(&artifact, "artifact", "", "digest of an existing artifact to deploy")
	f.StringVar(&req.Image, "image", "", "container image from the app's source.image; a worker inspects it, which requires the right to deploy")
	f.StringVar(&file, "file", "", "app file, as if it had been applied before (- for standard input)")
	f.StringVar(&req.PromoteFrom, "from", "", "a promotion from this environment")
	f.IntVar(&req.Priority, "priority", 0, "0 to 100; higher goes first")
	return c
}

func plan(cmd *cobra.Command, c *client.Client, a *command.Flags, req *starling.PlanRequest, artifact, file string) (change bool, err error) {
	if req.Artifact, err = starling.ParseDigest(artifact); err != nil {
		return false, fmt.Errorf("--artifact: %w", err)
	}
	apps, err := applycmd.AppsToPlan(cmd, c, file, req.App)
	if err != nil {
		return false, err
	}
	if len(apps) > 1 && req.PromoteFrom != "" {
		return false, errors.New("--from applies to one environment: specify it with --env")
	}
	var errs []error
	for i := range apps {
		own := *req
		if len(apps) > 1 && apps[i].Environment.PromotionsOnly() { // the commit is for the others
			own.SHA, own.Ref, own.Image, own.Artifact = "", "", "", starling.Digest{}
		}
		if i > 0 && !a.JSON {
			fmt.Fprintln(cmd.OutOrStdout())
		}
		changes, err := planApp(cmd, c, a, own, &apps[i], file)
		change, errs = change || changes, append(errs, err)
	}
	return change, errors.Join(errs...)
}

// planApp prints the plan of an app, which is a file's if there is one.
func planApp(cmd *cobra.Command, c *client.Client, a *command.Flags, req starling.PlanRequest, app *starling.App, file string) (change bool, err error) {
	if req.App = app.Name; file != "" {
		req.Spec = app
	}
	if req.SHA == "" && req.Ref == "" && req.Image == "" && req.Artifact.IsZero() && req.PromoteFrom == "" && !app.Environment.PromotionsOnly() {
		if sha, err := workdir.HeadSHA(cmd.Context()); err == nil {
			req.SHA = sha
		}
	}
	p, err := c.Plan(cmd.Context(), req)
	if err != nil {
		return false, err
	}
	if a.JSON {
		return p.Change, errors.Join(console.PrintJSON(cmd.OutOrStdout(), p), console.PrintWarnings(console.Notes(cmd), appcheck.Warnings(app, p)))
	}
	if !p.Previous.Artifact.IsZero() {
		defer follow.ShowWrittenFiles(cmd, c, p.App)
	}
	err = errors.Join(console.Show(cmd, console.Style(cmd).Plan(p)),
		console.PrintWarnings(console.Notes(cmd), append(appcheck.Warnings(app, p), workdir.UncommittedChanges(cmd.Context(), req.SHA, req.Ref)...)))
	if err != nil || file == "" {
		return p.Change, err
	}
	file = console.ShellWord(file)
	if e := app.Environment; e != nil {
		file += " --env " + e.Name
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "\nto apply the file only if the app has not changed in the meantime:\n  starling app apply --check-revision %d %s\n", p.Revision, file)
	return p.Change, err
}
