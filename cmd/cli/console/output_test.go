package console

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestNotesStayOutOfMergedOutputThatScriptsParse(t *testing.T) {
	merged, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer merged.Close()
	for flags, omitted := range map[string]bool{
		"json=false": false, "json=true": true, "quiet=true": true, "json=true detach=true": true, "json=true detach=false": false,
	} {
		cmd := &cobra.Command{}
		for flag := range strings.FieldsSeq(flags) {
			name, value, _ := strings.Cut(flag, "=")
			cmd.Flags().Bool(name, value == "true", "")
		}
		cmd.SetErr(merged)
		if cmd.SetOut(merged); (Notes(cmd) == io.Discard) != omitted {
			t.Errorf("%s: want omitted = %t", flags, omitted)
		}
		if cmd.SetOut(new(strings.Builder)); Notes(cmd) != merged {
			t.Errorf("%s: separate streams lose the notes", flags)
		}
	}
}

func TestJSONIsReadable(t *testing.T) {
	var out strings.Builder
	if err := PrintJSON(&out, []string{"make && make install <in >out"}); err != nil || !strings.Contains(out.String(), "make && make install <in >out") {
		t.Errorf("%v: %s", err, out.String())
	}
}
