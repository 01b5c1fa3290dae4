package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How long deploy waits for the list of written files, before and after it shows the progress. The deployment never waits.
const (
	writtenWaitBefore = 250 * time.Millisecond
	writtenWaitAfter  = time.Second
	writtenWaitUrgent = 10 * time.Millisecond // after a rollback
)

// warnOfWrittenFiles warns if the release that d replaces has written files beside its code. If the answer is slow,
// finish prints it. It is advice only: a failed query gives no warning.
func warnOfWrittenFiles(cmd *cobra.Command, c *client.Client, d *starling.Deployment) (finish func()) {
	ctx, cancel := context.WithCancel(cmd.Context())
	warning := make(chan string, 1)
	go func(app, id string) {
		defer close(warning)
		if all, err := c.WrittenFiles(ctx, app, id); err == nil && len(all) > 0 {
			warning <- writtenWarning(all)
		}
	}(d.App, d.ID)
	await := func(limit time.Duration) {
		select {
		case text := <-warning:
			fmt.Fprint(cmd.ErrOrStderr(), text)
		case <-time.After(limit):
		}
	}
	await(writtenWaitBefore)
	return func() {
		if d.Priority == starling.MaxPriority {
			await(writtenWaitUrgent)
		} else {
			await(writtenWaitAfter)
		}
		cancel()
	}
}

func writtenWarning(all []starling.WrittenFiles) string {
	w := all[0]
	files, where := strings.Join(w.Paths, ", ")+andMore(w.Count-len(w.Paths)), w.Region+"/"+w.Machine
	if w.Partial {
		files = "at least " + files
	}
	if len(all) > 1 {
		where += " (other machines have their own)"
	}
	return fmt.Sprintf("warning: the app has written files beside its code, which it loses at a deployment or restart: %s\n"+
		"  They remain below %s on %s until later deployments, even failed ones, or restarts replace them. Copy them now.\n"+
		"  Store such files in $STARLING_DATA_DIR, which is kept across releases.\n", oneLine(files), oneLine(w.Dir), where)
}
