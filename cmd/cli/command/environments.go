package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// EnvironmentFlag is the value of --env. It rejects an empty name, so that an unset shell variable cannot select the
// app that has the family's own name.
type EnvironmentFlag string

// String implements pflag.Value.
func (e *EnvironmentFlag) String() string { return string(*e) }

// Type implements pflag.Value.
func (*EnvironmentFlag) Type() string { return "name" }

// Set implements pflag.Value.
func (e *EnvironmentFlag) Set(name string) error {
	*e = EnvironmentFlag(name)
	return starling.CheckName("environment", name)
}

// EnvironmentOf returns what --env says, if the command has it.
func EnvironmentOf(cmd *cobra.Command) string {
	if f := cmd.Flags().Lookup("env"); f != nil {
		return f.Value.String()
	}
	return ""
}

// appArgument returns the index of the command's APP argument, or -1.
func appArgument(cmd *cobra.Command) int {
	return slices.IndexFunc(strings.Fields(cmd.Use)[1:], func(word string) bool { return strings.Contains(word, "APP") })
}

// TakeEnvironment gives --env to a command that names one app, by an argument or by --app.
func TakeEnvironment(cmd *cobra.Command) {
	flag := cmd.Flags().Lookup("app")
	named := appArgument(cmd) >= 0 || flag != nil && flag.Value.Type() == "string"
	if named && cmd.Name() != "promote" && cmd.Name() != "environments" {
		cmd.Flags().Var(new(EnvironmentFlag), "env", "environment of the app, such as staging")
	}
}

// inEnvironment calls run with the environment's app in place of the family's name.
func inEnvironment(cmd *cobra.Command, c *client.Client, args []string, run func() error) error {
	if cmd.Flags().Lookup("env") == nil || cmd.Name() == "apply" || cmd.Name() == "plan" { // these may name an environment that does not exist yet
		return run()
	}
	name, set := "", func(app string) error { return cmd.Flags().Set("app", app) }
	if i := appArgument(cmd); i < 0 || cmd.Flags().Changed("app") {
		name = cmd.Flag("app").Value.String()
	} else if i < len(args) {
		name, set = args[i], func(app string) error { args[i] = app; return nil }
	}
	environment := EnvironmentOf(cmd)
	switch {
	case environment == "":
		return WhichEnvironment(cmd.Context(), c, name, run())
	case name == "":
		return exit.BadInput(errors.New("--env requires an app: specify the app too"))
	}
	app, err := AppOfEnvironment(cmd.Context(), c, name, environment)
	if err == nil {
		err = set(app)
	}
	if err != nil {
		return err
	}
	return run()
}

// AppOfEnvironment returns the name of an environment's app. It tries stale reads first, which need no leader.
func AppOfEnvironment(ctx context.Context, c *client.Client, family, environment string) (string, error) {
	own := family + "-" + environment
	for _, try := range []struct {
		c    *client.Client
		name string
	}{{c.Stale(), own}, {c.Stale(), family}, {c, own}} {
		app, err := try.c.App(ctx, try.name)
		if errors.Is(err, starling.ErrNotFound) {
			continue
		} else if err != nil {
			return "", err
		}
		if e := app.Environment; e != nil && e.Family == family && e.Name == environment {
			return app.Name, nil
		}
	}
	f, err := familyNamed(ctx, c, family)
	if err != nil {
		return "", err
	}
	app, err := f.In(environment)
	if err != nil {
		return "", fmt.Errorf("app %s: %w", family, err)
	}
	return app.Name, nil
}

// familyNamed returns the names and environments of a family's apps; none if there is no such family.
func familyNamed(ctx context.Context, c *client.Client, name string) (starling.Family, error) {
	all, err := c.Environments(ctx, name)
	if errors.Is(err, starling.ErrNotFound) {
		return nil, nil
	}
	var apps []*starling.App
	for i := range all {
		apps = append(apps, &starling.App{Name: all[i].App, Environment: &all[i].Environment})
	}
	return starling.FamilyOf(apps, name), err
}

// WhichEnvironment replaces a not-found error with a hint to use --env if name is a family rather than an app.
func WhichEnvironment(ctx context.Context, c *client.Client, name string, err error) error {
	if name == "" || !errors.Is(err, starling.ErrNotFound) {
		return err
	}
	f, unknown := familyNamed(ctx, c, name)
	if unknown != nil || len(f) == 0 || slices.ContainsFunc(f, func(a *starling.App) bool { return a.Name == name }) {
		return err
	}
	return starling.Advise(exit.BadInput(fmt.Errorf("%s has environments: %s", name, f.Names())), "specify one, such as --env %s", f[0].Environment.Name)
}
