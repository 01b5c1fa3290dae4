package cli

import (
	_ "embed"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/starlingdeploy/starling/cmd/cli/command"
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
		Args:   command.ExactArgs(1),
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
