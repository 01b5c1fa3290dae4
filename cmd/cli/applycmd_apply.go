package cli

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
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appApplyCommand() *cobra.Command {
	var revision uint64
	var force, check bool
	var credentials string
	var c *cobra.Command
	c = apiCommand("apply [FILE]", "Create or change the apps of a file (default starling.hcl; - for standard input)", fileOrAppFile,
		func(cmd *cobra.Command, api *client.Client, a *apiFlags, args []string) error {
			if len(args) == 0 {
				args = []string{appFileName}
			}
			if credentials == stdio && args[0] == stdio {
				return &exitError{exitUsage, "the app file and --git-credentials cannot both be read from standard input"}
			}
			src, err := readInput(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return usageError{err}
			}
			apps, err := parseApps(cmd.Context(), inputName(args[0]), src)
			if err != nil {
				return usageError{err}
			}
			given := c.Flags().Changed("check-revision")
			if given && force {
				return &exitError{exitUsage, "--force and --check-revision cannot be used together"}
			}
			if credentials != "" {
				if err := useGitCredentials(cmd, apps, args[0], credentials); err != nil {
					return usageError{fmt.Errorf("--git-credentials: %w", err)}
				}
			}
			if apps, err = appsToApply(cmd, api, inputName(args[0]), apps); err != nil {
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
				if err := printApplied(cmd.OutOrStdout(), a, applied, changes); err != nil {
					return err
				}
				if credentials != "" && strings.HasPrefix(applied.Source.Git, maskedSource) {
					fmt.Fprintln(notesOf(cmd), "  its git credentials are stored; the next deployment builds with them")
					withCredentials = append(withCredentials, applied)
				}
				if err := warnOfApplied(cmd, api, app, applied, changes); err != nil {
					return err
				}
			}
			if !check && !writesToTerminal(cmd.ErrOrStderr()) {
				withCredentials = nil // existing scripts must not wait for it
			}
			return errors.Join(printZeroWarnings(cmd, inputName(args[0]), src), printWarnings(notesOf(cmd), tryGitCredentials(cmd.Context(), api, withCredentials)))
		})
	c.Flags().Uint64Var(&revision, "check-revision", 0, "apply only if the app is at this revision, which plan and show print (0: the app must not exist)")
	c.Flags().Var(new(environmentFlag), "env", "only this environment of the file")
	c.Flags().StringVar(&credentials, "git-credentials", "",
		"`file` with USER:TOKEN (- for standard input) to store for the repository; source.git in the app file is changed to "+maskedSource+"…")
	c.Flags().BoolVar(&check, "check-credentials", false, "try --git-credentials, and warn if they fail; always done on a terminal")
	c.Flags().BoolVar(&force, "force", false, "overwrite a concurrent change to the app")
	return c
}

func warnOfApplied(cmd *cobra.Command, api *client.Client, written starling.App, applied *starling.App, changes []starling.FieldChange) error {
	warnings := slices.Concat(applied.Deploy.ArgumentWarnings(), sourceWarnings(written.Name, changes))
	if writesToTerminal(cmd.ErrOrStderr()) {
		warnings = append(warnings, movedPushWarnings(applied, changes)...)
	}
	if err := printWarnings(notesOf(cmd), warnings); err != nil {
		return err
	}
	return warnOfSpec(cmd.Context(), notesOf(cmd), api, written, applied)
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

func printApplied(w io.Writer, a *apiFlags, app *starling.App, changes []starling.FieldChange) error {
	if a.json {
		return printJSON(w, app)
	}
	if _, err := fmt.Fprintf(w, "app %s: revision %d, home %s\n", app.Name, app.Revision, app.Home); err != nil {
		return err
	}
	affectsRelease := func(c starling.FieldChange) bool { return strings.HasPrefix(c.Field, "deploy.") }
	if err := write(w, styleOf(w).Changes(changes)); err != nil || !writesToTerminal(w) || !slices.ContainsFunc(changes, affectsRelease) {
		return err
	}
	_, err := fmt.Fprintln(w, "the next deployment will use these settings; "+rollOutAdvice(app.Name))
	return err
}

// fileOrAppFile accepts one argument, or none in a directory that has an app file.
func fileOrAppFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && !hasAppFile() {
		return starling.Advise(exactArgs(1)(cmd, args), "this directory has no %s: name a file, or write one with starling init", appFileName)
	}
	return atMostOneArg(cmd, args)
}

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

func printZeroWarnings(cmd *cobra.Command, name string, src []byte) error {
	warnings, err := untilInterrupted(cmd.Context(), func() ([]string, error) { return appcheck.ZeroWarnings(name, src), nil })
	if err != nil {
		return err
	}
	return printWarnings(notesOf(cmd), warnings)
}
