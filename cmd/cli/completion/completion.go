// Package completion lets shells complete arguments and flags, with names that it fetches from a server.
package completion

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	completeWithin = 5 * time.Second // how long a shell waits for a server
	maxCompletions = 200             // of deployments and of machines
)

// lister returns completion candidates, with optional descriptions. They include at least those that begin with prefix.
type lister func(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error)

// Add lets shells complete a command's arguments, by the words of its usage line, and its flags, by their names.
func Add(c *cobra.Command) {
	if c.HasSubCommands() {
		return
	}
	if c.ValidArgsFunction == nil {
		c.ValidArgsFunction = completeArgument
	}
	for name, list := range map[string]lister{"app": command.AppNames, "env": environmentNames(""), "node": machineNames, "machine": machineNames, "region": regionNames, "artifact": artifactDigests} {
		if c.Flags().Lookup("addr") != nil && c.Flags().Lookup(name) != nil {
			// It fails only for a flag that has a completion of its own, which then stays.
			_ = c.RegisterFlagCompletionFunc(name, func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
				return fetchCompletions(cmd, prefix, list)
			})
		}
	}
}

// placeholders returns the placeholders for argument n in a usage line: APP and ID for argument 0 of "logs APP|ID".
func placeholders(use string, n int) []string {
	words := strings.Fields(strings.NewReplacer("[", "", "]", "", "...", "").Replace(use))[1:]
	if n >= len(words) && !strings.Contains(use, "...") {
		return nil
	}
	return strings.Split(words[min(n, len(words)-1)], "|")
}

func completeArgument(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var lists []lister
	for _, word := range placeholders(cmd.Use, len(args)) {
		switch {
		case word == "FILE", word == "KEY":
			return nil, cobra.ShellCompDirectiveDefault
		case word == "DIR", word == "DATA_DIR", word == "PATH":
			return nil, cobra.ShellCompDirectiveFilterDirs
		case word == "APP":
			lists = append(lists, command.AppNames)
		case word == "REGION":
			lists = append(lists, regionNames)
		case word == "DIGEST":
			lists = append(lists, artifactDigests)
		case word == "NAME" && cmd.Parent().Name() == "node":
			lists = append(lists, machineNames)
		case cmd.Name() == "promote" && len(args) > 0:
			lists = append(lists, environmentNames(args[0]))
		case cmd.Name() == "history":
			lists = append(lists, deploymentIDs(starling.DeploymentFilter{App: args[0]}))
		case word == "DEPLOYMENT", word == "ID" && cmd.Parent() == cmd.Root():
			reads := slices.Contains([]string{"status", "logs", "why", "provenance"}, cmd.Name()) // the others act on what is under way
			lists = append(lists, deploymentIDs(starling.DeploymentFilter{Active: !reads}))
		}
	}
	return fetchCompletions(cmd, prefix, lists...)
}

// fetchCompletions fetches completions from the command's server. Errors go to cobra's debug file, to keep the prompt clean.
func fetchCompletions(cmd *cobra.Command, prefix string, lists ...lister) ([]cobra.Completion, cobra.ShellCompDirective) {
	if cmd.Flag("addr") == nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var a command.Flags
	a.Config.Addr, a.Config.CACert = cmd.Flag("addr").Value.String(), cmd.Flag("ca-cert").Value.String()
	ctx, cancel := context.WithTimeout(cmd.Context(), completeWithin)
	defer cancel()
	var all []cobra.Completion
	c, err := a.Client(command.EnvOf(ctx))
	for i := 0; i < len(lists) && err == nil; i++ {
		var names []cobra.Completion
		names, err = lists[i](ctx, c, prefix)
		all = append(all, names...)
	}
	if err != nil {
		cobra.CompDebugln(err.Error(), false)
	}
	return slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, prefix) }),
		cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}
