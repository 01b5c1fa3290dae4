package cli

import (
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/starlingdeploy/starling/client"
)

// retriesAnnotation marks an apiCommand whose client is withRetries, including for the lookup of --env.
const retriesAnnotation = "retries"

const retryNoteInterval = 15 * time.Second

// withRetries returns a client that outlasts network faults, and reports them.
func withRetries(cmd *cobra.Command, c *client.Client) *client.Client {
	notes := rate.Sometimes{Interval: retryNoteInterval}
	return c.WithRetries(func(err error) {
		notes.Do(func() { note(cmd, "note: retrying after an error: %v", err) })
	})
}
