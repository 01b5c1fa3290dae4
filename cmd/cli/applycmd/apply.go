// Package applycmd has `starling app apply`, and the check of a changed app file that deploy and promote make first.
package applycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Apply returns `starling app apply`.
func Apply() *cobra.Command {
	var revision uint64
	var force, check bool
	var credentials string
	var c *cobra.Command
	c = command.API("apply [FILE]", "Create or change the apps of a file (default starling.hcl; - for standard input)", fileOrAppFile,
		func(cmd *cobra.Command, api *client.Client, a *command.Flags, args []string) error {
			if len(args) == 0 {
				args = []string{workdir.AppFileName}
			}
			if credentials == fileio.Stdio && args[0] == fileio.Stdio {
				return exit.With(exit.Usage, "the app file and --git-credentials cannot both be read from standard input")
			}
			src, err := fileio.Read(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return exit.BadInput(err)
			}
			apps, err := workdir.ParseApps(cmd.Context(), fileio.Name(args[0]), src)
			if err != nil {
				return exit.BadInput(err)
			}
			given := c.Flags().Changed("check-revision")
			if given && force {
				return exit.With(exit.Usage, "--force and --check-revision cannot be used together")
			}
			if credentials != "" {
				if err := useGitCredentials(cmd, apps, args[0], credentials); err != nil {
					return exit.BadInput(fmt.Errorf("--git-credentials: %w", err))
				}
			}
			if apps, err = appsToApply(cmd, api, fileio.Name(args[0]), apps); err != nil {
				return err
			}
			var withCredentials []*starling.App
			for _, app := range apps {
				condition := &revision
				var changes []starling.FieldChange
				if !given {
					if condition, changes, err = readRevision(cmd.Context(), api, &app); err != nil {
						return fmt.Errorf("app %s: %w", app.Name, err)
					}
				}
				if force {
					condition = nil
				}
				applied, err := api.ApplyApp(cmd.Context(), app, condition)
				if err != nil {
					return fmt.Errorf("app %s: %w", app.Name, explainMissingCredentials(&app, err))
				}
				if err := PrintApplied(cmd.OutOrStdout(), a, applied, changes); err != nil {
					return err
				}
				if credentials != "" && strings.HasPrefix(applied.Source.Git, maskedSource) {
					fmt.Fprintln(console.Notes(cmd), "  its git credentials are stored; the next deployment builds with them")
					withCredentials = append(withCredentials, applied)
				}
				if err := warnOfApplied(cmd, api, app, applied, changes); err != nil {
					return err
				}
			}
			if !check && !console.WritesToTerminal(cmd.ErrOrStderr()) {
				withCredentials = nil // existing scripts must not wait for it
			}
			return errors.Join(printZeroWarnings(cmd, fileio.Name(args[0]), src), console.PrintWarnings(console.Notes(cmd), tryGitCredentials(cmd.Context(), api, withCredentials)))
		})
	c.Flags().Uint64Var(&revision, "check-revision", 0, "apply only if the app is at this revision, which plan and show print (0: the app must not exist)")
	c.Flags().Var(new(command.EnvironmentFlag), "env", "only this environment of the file")
	c.Flags().StringVar(&credentials, "git-credentials", "",
		"`file` with USER:TOKEN (- for standard input) to store for the repository; source.git in the app file is changed to "+maskedSource+"…")
	c.Flags().BoolVar(&check, "check-credentials", false, "try --git-credentials, and warn if they fail; always done on a terminal")
	c.Flags().BoolVar(&force, "force", false, "overwrite a concurrent change to the app")
	return c
}

func warnOfApplied(cmd *cobra.Command, api *client.Client, written starling.App, applied *starling.App, changes []starling.FieldChange) error {
	warnings := slices.Concat(applied.Deploy.ArgumentWarnings(), sourceWarnings(written.Name, changes))
	if console.WritesToTerminal(cmd.ErrOrStderr()) {
		warnings = append(warnings, movedPushWarnings(applied, changes)...)
	}
	if err := console.PrintWarnings(console.Notes(cmd), warnings); err != nil {
		return err
	}
	return warnOfSpec(cmd.Context(), console.Notes(cmd), api, written, applied)
}

// readRevision reads the app that is about to be changed: its revision is the condition of
// the change, so that what somebody else changes meanwhile is not undone.
func readRevision(ctx context.Context, api *client.Client, app *starling.App) (*uint64, []starling.FieldChange, error) {
	now, err := api.App(ctx, app.Name)
	if errors.Is(err, starling.ErrNotFound) {
		return new(uint64), nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	return &now.Revision, starling.DiffSpecs(now, app), nil
}

// PrintApplied prints an app's new revision, and the settings that have changed.
func PrintApplied(w io.Writer, a *command.Flags, app *starling.App, changes []starling.FieldChange) error {
	if a.JSON {
		return console.PrintJSON(w, app)
	}
	if _, err := fmt.Fprintf(w, "app %s: revision %d, home %s\n", app.Name, app.Revision, app.Home); err != nil {
		return err
	}
	affectsRelease := func(c starling.FieldChange) bool { return strings.HasPrefix(c.Field, "deploy.") }
	if err := console.Write(w, console.StyleOf(w).Changes(changes)); err != nil || !console.WritesToTerminal(w) || !slices.ContainsFunc(changes, affectsRelease) {
		return err
	}
	_, err := fmt.Fprintln(w, "the next deployment will use these settings; "+command.RollOutAdvice(app.Name))
	return err
}

// fileOrAppFile accepts one argument, or none in a directory that has an app file.
func fileOrAppFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && !workdir.HasAppFile() {
		return starling.Advise(command.ExactArgs(1)(cmd, args), "this directory has no %s: name a file, or write one with starling init", workdir.AppFileName)
	}
	return command.AtMostOneArg(cmd, args)
}

// warnOfSpec prints the warnings of a plan for an applied app, and of the settings in its file.
// It ignores a failure to plan: deploying warns too.
func warnOfSpec(ctx context.Context, w io.Writer, api *client.Client, written starling.App, applied *starling.App) error {
	written.Home = applied.Home
	p, err := api.Plan(ctx, starling.PlanRequest{App: applied.Name, Spec: applied})
	if err != nil {
		return console.PrintWarnings(w, appcheck.Warnings(&written, nil))
	}
	return console.PrintWarnings(w, append(p.Warnings, appcheck.Warnings(&written, p)...))
}

func printZeroWarnings(cmd *cobra.Command, name string, src []byte) error {
	warnings, err := fileio.UntilInterrupted(cmd.Context(), func() ([]string, error) { return appcheck.ZeroWarnings(name, src), nil })
	if err != nil {
		return err
	}
	return console.PrintWarnings(console.Notes(cmd), warnings)
}
