package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appCommand() *cobra.Command {
	return group("app", "Manage apps", appApplyCommand(), appReleasesCommand(), appBuildsCommand(), appEnvironmentsCommand(), appEndpointsCommand(), appQuotaCommand(), appMoveCommand(), appCleanCommand(),
		orderCommand(starling.OrderRestart, "Restart an app on all machines, in waves"),
		orderCommand(starling.OrderStop, "Stop an app on all machines, in waves, until it is started or deployed"),
		orderCommand(starling.OrderStart, "Start a stopped app, in waves"),
		orderCommand(starling.OrderDelete, "Stop an app on all machines, in waves, and delete it with its secrets"),
		appListCommand(),
		apiCommand("show [APP]", "Show an app's spec and its releases", exactArgs(1), showApp))
}

func showApp(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
	app, err := c.App(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	if a.json {
		return printJSON(cmd.OutOrStdout(), app)
	}
	releases, err := c.Releases(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	style := outputStyle(cmd)
	if style.Terminal {
		return show(cmd, style.App(app, releases))
	}
	return errors.Join(printJSON(cmd.OutOrStdout(), app), show(cmd, style.Releases(releases)))
}

// orderCommand is a deployment of what an app has already.
func orderCommand(order starling.Order, short string) *cobra.Command {
	var o starling.OrderOptions
	var detach, yes bool
	app := " [APP]"
	if order == starling.OrderStop || order == starling.OrderDelete {
		app = " APP"
	}
	c := apiCommand(string(order)+app, short, exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			if order == starling.OrderStop || order == starling.OrderDelete && !o.Data {
				// First, because machines answer only for an app that they run.
				if all := findWrittenFiles(cmd.Context(), c, args[0], writtenWaitAfter); len(all) > 0 {
					cmd.PrintErr(view.WrittenWarningBefore(order, all))
				}
			}
			if err := confirmAtTerminal(cmd, yes || !o.Data, "Permanently delete the data of app "+args[0]+" on all its machines?"); err != nil {
				return err
			}
			key := rand.Text()
			after := eventsUntilNow(cmd.Context(), c)
			d, err := submitWithRetry(cmd, a, func(ctx context.Context) (*starling.Deployment, error) {
				return c.Order(ctx, args[0], order, o, key)
			})
			if err != nil {
				return err
			}
			if err := printWarnings(notesOf(cmd), d.Warnings); err != nil {
				return err
			}
			if err := follow(cmd, c, a, d, after, detach); err != nil || order != starling.OrderDelete || detach {
				return err
			}
			left := fmt.Sprintf("its data is kept in machine/apps/%s/data under the agent's data_dir, and files that it wrote beside its code in aside", d.App)
			if o.Data {
				left = "its data is removed too"
			}
			_, err = fmt.Fprintf(cmd.ErrOrStderr(), "app %s is deleted; its machines remove its releases and logs; %s\n", d.App, left)
			return err
		})
	c.Flags().BoolVar(&o.AtOnce, "at-once", false, "on all machines at once, ignoring waves, max_unavailable and deregister_delay")
	if order == starling.OrderDelete {
		c.Flags().BoolVar(&o.Force, "force", false, "cancel any active deployment of the app")
		c.Flags().BoolVar(&o.Data, "data", false, "also delete the app's data directory on its machines")
		c.Flags().BoolVar(&yes, "yes", false, "with --data: do not ask at a terminal")
	}
	c.Flags().BoolVar(&detach, "detach", false, "return without waiting for the result")
	addVerboseFlag(c)
	return c
}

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

func appReleasesCommand() *cobra.Command {
	return apiCommand("releases [APP]", "List an app's releases, their states, how many machines still hold each, and how long a rollback would take", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			all, err := c.Readiness(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if !a.json {
				defer noteRejected(cmd, all)
			}
			withState := writesToTerminal(cmd.OutOrStdout()) // the columns stay unchanged for scripts
			return a.show(cmd, all, "RELEASE\tARTIFACT\tSHA\tSINCE\tHELD BY\tSHARE\tBY REGION\tROLLBACK\tFILES", func(row func(...any)) {
				for i := range all {
					r := &all[i]
					name := fmt.Sprint(r.Generation.Number())
					back := "about " + view.MS(r.Readiness.RollbackMS)
					switch {
					case r.Readiness.Current:
						name, back = name+" *", "runs"
					case r.Readiness.RollbackMS == 0:
						back = "-"
					}
					if withState {
						name = strings.TrimSpace(name + " " + view.StateText(r.State))
					}
					row(name, r.Artifact.Short(), cmp.Or(view.ShortSHA(r.SHA), r.Image), r.At.Local().Format(time.DateTime),
						fmt.Sprintf("%d/%d", r.Readiness.Held, r.Readiness.Machines), view.Percent(int64(r.Readiness.Held), int64(r.Readiness.Machines)), byRegion(r.Readiness), back, r.Readiness.Copies.String())
				}
			})
		})
}

func noteRejected(cmd *cobra.Command, all []starling.ReleaseStatus) {
	for i := range all {
		cmd.PrintErr(view.RejectedLine(all[i].Generation.Number(), all[i].State, all[i].Rejection))
	}
}

func byRegion(r *starling.Readiness) string {
	var parts []string
	for _, h := range r.Regions {
		if h.Machines < 0 {
			parts = append(parts, h.Name+" no answer")
			continue
		}
		parts = append(parts, fmt.Sprintf("%s %d/%d", h.Name, h.Held, h.Machines))
	}
	return strings.Join(parts, ", ")
}
