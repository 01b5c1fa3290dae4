package follow

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// How long a command waits for the order of commits after its deployment has ended.
const (
	commitOrderWithin     = 500 * time.Millisecond
	supersededOrderWithin = 5 * time.Second // the comparison can only start then
)

// watchCommitOrder asks whether a deployment replaces a newer commit, while it runs. warn also asks whether an older one
// replaces it, and prints both answers. They are advice, so a failed or late query omits them.
func watchCommitOrder(ctx context.Context, cmd *cobra.Command, c *client.Client, d *starling.Deployment) (warn func(end *starling.Deployment)) {
	if d.SHA+d.Ref == "" || d.Order != "" || d.RollbackOf != "" {
		return func(*starling.Deployment) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ask := func() []starling.OutOfOrder {
		found, err := c.OutOfOrder(ctx, d.ID)
		if err != nil {
			return nil
		}
		return found
	}
	first := make(chan []starling.OutOfOrder, 1)
	go func() { first <- ask() }()
	return func(end *starling.Deployment) {
		defer cancel()
		within := commitOrderWithin
		if end.SupersededBy != "" {
			within = supersededOrderWithin
		} else if end.Phase != starling.PhaseSucceeded {
			return
		}
		defer time.AfterFunc(within, cancel).Stop()
		found := ask()
		for _, o := range <-first {
			known := slices.ContainsFunc(found, func(f starling.OutOfOrder) bool { return f.Newer.Deployment == o.Newer.Deployment })
			if !known && end.Phase == starling.PhaseSucceeded {
				found = append(found, o)
			}
		}
		cmd.PrintErr(view.OutOfOrderWarnings(d, found))
	}
}
