package operatorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	transferWithin  = 30 * time.Second // timeout of a leadership transfer
	pollsPerRequest = 50
)

// transferLeadership requests a transfer and polls for the new leader, because the old leader's response may be lost
// when it steps down.
func transferLeadership(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	before, err := c.Leader(cmd.Context())
	if err != nil {
		return err
	}
	to := strings.Join(args, "")
	ctx, cancel := context.WithTimeout(cmd.Context(), transferWithin)
	defer cancel()
	var asked error
	for look := 0; ; look++ {
		if look%pollsPerRequest == 0 { // ask again: a different server may have won the election
			if asked = c.TransferLeadershipTo(ctx, to); asked != nil && !errors.Is(asked, starling.ErrUnavailable) {
				return asked
			}
		}
		now, err := c.Leader(ctx)
		if err == nil && now.Name != "" && (now.Name == to || to == "" && now.Name != before.Name) {
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), now)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s leads region %s\n", now.Name, now.Region)
			return err
		}
		if retry.Sleep(ctx, command.StatePollInterval) != nil {
			return errors.Join(fmt.Errorf("%s has not become leader after %s: see starling operator autopilot health --stale", cmp.Or(to, "another server"), transferWithin), asked)
		}
	}
}
