package follow

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Ctrl-C waits a little for an answer that is on its way, and else says that nobody knows.
func TestInterruptedSubmission(t *testing.T) {
	for _, takes := range []time.Duration{submitGrace / 2, time.Hour} {
		bubble.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			cmd := &cobra.Command{}
			cmd.SetContext(ctx)
			d, err := Submit(cmd, &command.Flags{}, func(ctx context.Context) (*starling.Deployment, error) {
				interrupt()
				return &starling.Deployment{}, retry.Sleep(ctx, takes)
			})
			if takes < submitGrace && (d == nil || err != nil) ||
				takes > submitGrace && (exit.Code(err) != exit.Interrupted || !strings.Contains(command.ErrorText(view.Style{}, err), "may have been submitted")) {
				t.Errorf("an answer after %s: %v", takes, err)
			}
		})
	}
}
