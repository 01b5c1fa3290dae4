package cli

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/packaging"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// groupCommands sorts the top-level commands into the sections of `starling --help`.
func groupCommands(root *cobra.Command) {
	const other = "Other"
	for _, g := range []struct{ title, commands string }{
		{"Get started", "dev init login logout"},
		{"Deploy", "app build deploy plan promote rollback secret"},
		{"Inspect apps", "history job logs run status why"},
		{"Control a deployment", "abort approve cancel pause resume"},
		{"Artifacts and integrations", "artifact notify webhook"},
		{"Operate a cluster", "agent cell cluster doctor node operator region server"},
		{"Security", "acl audit tls"},
		{other, "serve version"},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(g.commands), c.Name()) {
				c.GroupID = g.title
			}
		}
	}
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
}

// examplesText has a paragraph for each example: a comment, and a command line. They are in an order in which a test can run them.
//
//go:embed examples.txt
var examplesText string

// addExamples puts each example into the help of the command that it calls.
func addExamples(root *cobra.Command) {
	for example := range strings.SplitSeq(strings.TrimSpace(examplesText), "\n\n") {
		comment, line, _ := strings.Cut(example, "\n")
		_, words, _ := strings.Cut(line, root.Name()+" ")
		c := root
		for word := range strings.FieldsSeq(words) {
			for _, sub := range c.Commands() {
				if sub.Name() == word {
					c = sub
				}
			}
		}
		c.Example = strings.TrimPrefix(c.Example+"\n\n  "+comment+"\n  "+line, "\n\n")
	}
}

// manCommand returns the hidden command that generates manual pages for packaging.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man DIR",
		Short:  "Write a manual page for each command",
		Hidden: true,
		Args:   exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			root := cmd.Root()
			root.DisableAutoGenTag = true
			return doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Starling " + root.Version, Manual: "Starling Manual"}, args[0])
		},
	}
}

// version is set by Main.
var version string

// programVersion returns the version set by the linker, or else the module version that `go install` records.
func programVersion() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return packaging.DevelopmentVersion()
	}
	return moduleVersion(info.Main.Version)
}

// moduleVersion keeps a release's version, and replaces the pseudo-version of an untagged commit.
func moduleVersion(recorded string) string {
	if recorded == "" || recorded == "(devel)" {
		return packaging.DevelopmentVersion()
	}
	if m := regexp.MustCompile(`\d{14}-(\w{8})\w{4}(.*)`).FindStringSubmatch(recorded); m != nil {
		return packaging.DevelopmentVersion() + ".g" + m[1] + m[2]
	}
	return recorded
}

func versionCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "version", Short: "Print this program's version", Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return printJSON(cmd.OutOrStdout(), map[string]string{"version": programVersion(), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH})
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "starling version", programVersion())
			return err
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON, with the system and the Go that it was built for and with")
	return c
}

const (
	completeWithin = 5 * time.Second // how long a shell waits for a server
	maxCompletions = 200             // of deployments and of machines
)

// lister returns completion candidates, with optional descriptions. They include at least those that begin with prefix.
type lister func(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error)

// addCompletion lets shells complete a command's arguments, by the words of its usage line, and its flags, by their names.
func addCompletion(c *cobra.Command) {
	if c.HasSubCommands() {
		return
	}
	if c.ValidArgsFunction == nil {
		c.ValidArgsFunction = completeArgument
	}
	for name, list := range map[string]lister{"app": appNames, "env": environmentNames(""), "node": machineNames, "machine": machineNames, "region": regionNames, "artifact": artifactDigests} {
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
			lists = append(lists, appNames)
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
	var a apiFlags
	a.cfg.Addr, a.cfg.CACert = cmd.Flag("addr").Value.String(), cmd.Flag("ca-cert").Value.String()
	ctx, cancel := context.WithTimeout(cmd.Context(), completeWithin)
	defer cancel()
	var all []cobra.Completion
	c, err := a.client(envOf(ctx))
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

func appNames(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	apps, err := c.Apps(ctx)
	for _, a := range apps {
		names = append(names, a.Name)
		if family := blockOf(a); family != a.Name && !slices.Contains(names, family) {
			names = append(names, family)
		}
	}
	return names, err
}

func regionNames(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	regions, err := c.Regions(ctx)
	for _, r := range regions {
		names = append(names, r.Name)
	}
	return names, err
}

func artifactDigests(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	all, err := c.Artifacts(ctx)
	for _, a := range all {
		names = append(names, cobra.CompletionWithDesc(a.Digest.String(), a.App+" "+view.ShortSHA(a.SHA)))
	}
	return names, err
}

func deploymentIDs(f starling.DeploymentFilter) lister {
	f.Limit = maxCompletions
	return func(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
		all, err := c.Deployments(ctx, f)
		for _, d := range all {
			names = append(names, cobra.CompletionWithDesc(d.ID, fmt.Sprintf("%s %s %s", d.App, d.Phase, view.ShortSHA(d.SHA))))
		}
		return names, err
	}
}

// machineNames reads one page of the region's machines, from just before the prefix on.
func machineNames(ctx context.Context, c *client.Client, prefix string) (names []cobra.Completion, err error) {
	f := starling.NodeFilter{Role: starling.RoleMachine, Limit: maxCompletions}
	if last := len(prefix) - 1; last >= 0 {
		f.After = prefix[:last] + string(rune(prefix[last]-1)) + "~"
	}
	nodes, err := c.FindNodes(ctx, f)
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	if len(names) == maxCompletions && strings.HasPrefix(names[len(names)-1], prefix) {
		names = append(names, prefix+"...") // keeps the shell from completing a prefix that only this page shares
	}
	return names, err
}
