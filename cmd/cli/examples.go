package cli

import (
	_ "embed"
	"strings"

	"github.com/spf13/cobra"
)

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
