package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// checkNoOrphanedApps rejects a file that omits an existing app of the block, which would keep running with no file to describe it.
func checkNoOrphanedApps(ctx context.Context, c *client.Client, file string, apps []starling.App, block string) error {
	all, err := c.Environments(ctx, block)
	switch {
	case errors.Is(err, starling.ErrNotFound):
		return nil
	case err != nil:
		return fmt.Errorf("app %s: %w", block, err)
	case len(all) == 0 && !appfile.Contains(apps, block):
		return starling.Advise(fmt.Errorf("%s: app %s exists, but none of the environments in the file keeps its name", file, block),
			"set keep_name = true in the environment that corresponds to the existing app; it keeps running")
	}
	for _, e := range all {
		if e.Family == block && !appfile.Contains(apps, e.App) {
			return starling.Advise(fmt.Errorf("%s: omits app %s, which is environment %s of %s", file, e.App, e.Name, block),
				"restore its block, or first run: starling app delete %s", e.App)
		}
	}
	return nil
}

// ofEnvironment returns those of a file's apps that --env chooses.
func ofEnvironment(cmd *cobra.Command, file string, apps []starling.App) ([]starling.App, error) {
	name := command.EnvironmentOf(cmd)
	if name == "" {
		return apps, nil
	}
	apps = slices.DeleteFunc(slices.Clone(apps), func(a starling.App) bool { return a.Environment == nil || a.Environment.Name != name })
	if len(apps) == 0 {
		return nil, exit.BadInput(fmt.Errorf("%s: has no environment %q: add its block, or omit --env", file, name))
	}
	return apps, nil
}

// appsToApply returns the file's apps that should be applied. If there are environments, it first validates each app
// at its home.
func appsToApply(cmd *cobra.Command, c *client.Client, file string, all []starling.App) ([]starling.App, error) {
	ctx := cmd.Context()
	apps, err := ofEnvironment(cmd, file, all)
	if err != nil {
		return nil, err
	}
	for i := range apps {
		if block := workdir.BlockOf(&apps[i]); i == 0 || block != workdir.BlockOf(&apps[i-1]) {
			if err := checkNoOrphanedApps(ctx, c, file, all, block); err != nil {
				return nil, err
			}
		}
	}
	if !slices.ContainsFunc(apps, workdir.InFamily) {
		return apps, nil
	}
	if len(apps) > 1 && cmd.Flags().Changed("check-revision") {
		return nil, exit.BadInput(errors.New("each environment has its own revision: specify one with --env"))
	}
	var out []starling.App
	for _, app := range apps {
		switch err := c.CheckApp(ctx, app); {
		case err == nil:
			out = append(out, app)
		case errors.Is(err, starling.ErrForbidden) && !cmd.Flags().Changed("git-credentials") && unchanged(ctx, c, &app):
			fmt.Fprintf(cmd.ErrOrStderr(), "app %s: unchanged (you do not have permission to change it)\n", app.Name)
		default:
			return nil, fmt.Errorf("%s: nothing was applied: app %s: %w", file, app.Name, explainMissingCredentials(&app, err))
		}
	}
	return out, nil
}

func unchanged(ctx context.Context, c *client.Client, app *starling.App) bool {
	now, err := c.App(ctx, app.Name)
	return err == nil && len(starling.DiffSpecs(now, app)) == 0
}

// AppsToPlan returns the apps that plan is asked about: one, or from a file each environment of a family.
func AppsToPlan(cmd *cobra.Command, c *client.Client, file, name string) ([]starling.App, error) {
	if file == "" {
		var err error
		if environment := command.EnvironmentOf(cmd); environment != "" {
			if name, err = command.AppOfEnvironment(cmd.Context(), c, name, environment); err != nil {
				return nil, err
			}
		}
		app, err := c.App(cmd.Context(), name)
		if err != nil {
			return nil, command.WhichEnvironment(cmd.Context(), c, name, err)
		}
		return []starling.App{*app}, nil
	}
	src, err := fileio.Read(cmdline.Stdin(cmd), file)
	if err != nil {
		return nil, err
	}
	file = fileio.Name(file)
	all, err := workdir.ParseApps(cmd.Context(), file, src)
	if err != nil {
		return nil, err
	}
	if err := printZeroWarnings(cmd, file, src); err != nil {
		return nil, err
	}
	apps := slices.DeleteFunc(slices.Clone(all), func(a starling.App) bool { return a.Name != name && workdir.BlockOf(&a) != name })
	if len(apps) == 0 {
		return nil, fmt.Errorf("%s: has no app %q", file, name)
	}
	if err := checkNoOrphanedApps(cmd.Context(), c, file, all, workdir.BlockOf(&apps[0])); err != nil {
		return nil, err
	}
	return ofEnvironment(cmd, file, apps)
}

// movedPushWarnings warns when an existing app becomes an environment that takes no pushes. Its webhook then ignores them without an error.
func movedPushWarnings(app *starling.App, changes []starling.FieldChange) []string {
	joins := slices.ContainsFunc(changes, func(c starling.FieldChange) bool { return c.Field == "environment.family" && c.Old == "" })
	if !joins || !workdir.InFamily(*app) || app.Name != app.Environment.Family || app.Source.Git == "" || app.TakesPushes() {
		return nil
	}
	return []string{fmt.Sprintf("pushes do not deploy %[1]s, which is now the environment %[2]s. "+
		"A webhook or token that is limited to %[1]s cannot deploy the other environments: create it again with their names", app.Name, app.Environment.Name)}
}
