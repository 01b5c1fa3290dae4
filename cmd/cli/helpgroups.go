package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// groupCommands sorts the top-level commands into the sections of `starling --help`.
func groupCommands(root *cobra.Command) {
	const other = "Other"
	for _, g := range []struct{ title, commands string }{
		{"Get started", "dev init login logout"},
		{"Deploy", "app build deploy plan promote rollback secret"},
		{"Inspect apps", "history logs run status why"},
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
