package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// printHigherDefaults says what each higher version of defaults changes. It belongs on standard error, because scripts parse plans.
// Versions that change nothing are named only on a terminal.
func printHigherDefaults(w io.Writer, p *starling.Plan) error {
	var b strings.Builder
	file, isFile := w.(*os.File)
	terminal := isFile && isTerminal(file)
	for _, step := range p.HigherDefaults {
		if len(step.Changes) == 0 && !terminal {
			continue
		}
		verb := "would change"
		if step.Defaults <= p.Defaults {
			verb = "changes"
		}
		what := " nothing for " + p.App
		if len(step.Changes) > 0 {
			what = " this for " + p.App + ":\n  - " + strings.Join(step.Changes, "\n  - ")
		}
		fmt.Fprintf(&b, "note: compared with %d, defaults = %d %s%s\n", step.Defaults-1, step.Defaults, verb, what)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
