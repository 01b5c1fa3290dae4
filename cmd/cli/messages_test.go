package cli

import (
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// printedBy returns what write prints to a terminal and to a pipe.
func printedBy(t *testing.T, write func(io.Writer) error) (shown, piped string) {
	t.Helper()
	t.Setenv("NO_COLOR", "1")
	person, program := testenv.Terminal(t)
	var pipe strings.Builder
	for _, w := range []io.Writer{program, &pipe} {
		if err := write(w); err != nil {
			t.Fatal(err)
		}
	}
	if err := program.Close(); err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(person) // a terminal ends with EIO
	return string(text), pipe.String()
}

func TestMessageOfANodeFitsATerminal(t *testing.T) {
	reason := strings.Repeat("the process has exited; ", 20) + "no database"
	d := &starling.NodeDetail{Reports: []starling.MachineReport{{App: "web", Reason: reason}}}
	d.Name, d.Problem, d.Running = "m1", reason, map[string]starling.Digest{}
	for i := range 30 {
		d.Running["app"+strconv.Itoa(i)] = starling.DigestOf(nil)
	}
	shown, piped := printedBy(t, func(w io.Writer) error {
		cmd := &cobra.Command{}
		cmd.SetContext(t.Context())
		cmd.SetOut(w)
		return showNode(cmd, &apiFlags{}, d)
	})
	for line := range strings.Lines(shown) {
		if len(line) > 100 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	wantParts(t, strings.Join(strings.Fields(shown), " "), "30 apps", reason)
	wantParts(t, piped, "app29@", reason)
}
