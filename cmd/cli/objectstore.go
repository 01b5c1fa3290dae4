package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showObjectStore prints the region's backlog and last snapshot, or nothing if it has no store. Errors are among the warnings.
func showObjectStore(cmd *cobra.Command, c *client.Client) error {
	regions, err := c.Regions(cmd.Context())
	if err != nil {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for an object store: %v\n", err)
		return err
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), objectStoreText(regions))
	return err
}

func objectStoreText(regions []starling.RegionStatus) string {
	i := slices.IndexFunc(regions, func(r starling.RegionStatus) bool { return r.ObjectStore != nil })
	if i < 0 {
		return ""
	}
	s := regions[i].ObjectStore
	summary, snapshot := "not read yet", "none"
	if !s.LastSnapshot.IsZero() {
		snapshot = s.LastSnapshot.Local().Format(time.DateTime)
	}
	if s.Listed {
		summary = fmt.Sprintf("artifacts %d, backlog %d (%s), last snapshot %s", s.Stored, s.Backlog, humanBytes(s.BacklogBytes), snapshot)
	}
	return fmt.Sprintf("\nObject store %s: %s\n", oneLine(s.URL), summary)
}
