package cli

import (
	"context"
	"strings"
	"testing"
	"time"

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
			cmd := deployCommand()
			cmd.SetContext(ctx)
			d, err := submitWithRetry(cmd, &apiFlags{}, func(ctx context.Context) (*starling.Deployment, error) {
				interrupt()
				return &starling.Deployment{}, retry.Sleep(ctx, takes)
			})
			if takes < submitGrace && (d == nil || err != nil) ||
				takes > submitGrace && (exitCode(err) != exitInterrupted || !strings.Contains(told(view.Style{}, err), "may have been submitted")) {
				t.Errorf("an answer after %s: %v", takes, err)
			}
		})
	}
}
