package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// commandName is a command's path without the program, such as "app show".
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// omitsApp reports whether a command line leaves its first argument, the app, to the app file.
// app stop and app delete are absent on purpose: the wrong directory must not cause an outage.
func omitsApp(cmd *cobra.Command, args []string) bool {
	switch commandName(cmd) {
	case "deploy", "build", "plan", "rollback", "logs", "why", "job list", "secret list", "app show", "app releases", "app builds",
		"app environments", "app endpoints", "app restart", "app start", "app quota show", "app quota set":
		return len(args) == 0
	case "secret set", "secret import", "secret delete", "app move", "job run", "job runs", "job logs":
		return len(args) == 1
	case "promote":
		return len(args) == 2
	case "history":
		if console.FlagIsTrue(cmd, "diff") {
			return len(args) == 2
		}
		return len(args) == 0 && !console.FlagIsTrue(cmd, "provenance")
	case "run":
		return len(args) > 0 && cmd.ArgsLenAtDash() == 0
	}
	return false
}

// allowLocalApp validates a command's arguments as if an omitted app were there.
func allowLocalApp(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if !omitsApp(cmd, args) {
			return check(cmd, args)
		}
		if workdir.HasAppFile() {
			return check(cmd, append([]string{"app"}, args...))
		}
		if err := check(cmd, args); err != nil {
			return starling.Advise(err, "name the app, or run this in the directory of its %s", workdir.AppFileName)
		}
		return nil
	}
}

// withLocalApp puts the app of this directory's file before args, if they omit it.
func withLocalApp(cmd *cobra.Command, args []string) ([]string, error) {
	if !omitsApp(cmd, args) || !workdir.HasAppFile() {
		return args, nil
	}
	_, apps, err := workdir.ReadAppFile(cmd.Context(), workdir.AppFileName)
	if err != nil {
		return nil, exit.BadInput(err)
	}
	names := view.Distinct(apps, func(a starling.App) string { return workdir.BlockOf(&a) })
	if len(names) != 1 {
		return nil, starling.Advise(exit.BadInput(fmt.Errorf("%s has several apps: %s", workdir.AppFileName, view.AppsText(names))), "name one: %s", cmd.UseLine())
	}
	if len(args) > 0 && cmd.Name() != "run" && slices.ContainsFunc(apps, func(a starling.App) bool { return a.Name == args[0] || names[0] == args[0] }) {
		return nil, exit.BadInput(fmt.Errorf("an argument is missing after the app %s: %s", args[0], cmd.UseLine()))
	}
	if needsEnvironment(cmd, apps, names[0]) {
		return nil, starling.Advise(exit.BadInput(fmt.Errorf("%s has environments", names[0])), "specify one, such as --env %s", apps[0].Environment.Name)
	}
	return append(names, args...), nil
}

// needsEnvironment reports whether a command would act on the environment with keep_name, often production, without being told to.
func needsEnvironment(cmd *cobra.Command, apps []starling.App, block string) bool {
	keepsName := slices.ContainsFunc(apps, func(a starling.App) bool { return workdir.InFamily(a) && a.Name == block })
	return keepsName && cmd.Flags().Lookup("env") != nil && EnvironmentOf(cmd) == ""
}
