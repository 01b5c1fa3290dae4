package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestAskFirst(t *testing.T) {
	for answer, yes := range map[string]bool{"yes\n": true, "Y": true, "no\n": false, "\n": false, "": false} {
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(answer))
		cmd.SetErr(io.Discard)
		cmd.SetContext(t.Context())
		if err := askConfirmation(cmd, "Sure?"); (err == nil) != yes {
			t.Errorf("%q: %v", answer, err)
		}
	}
}
