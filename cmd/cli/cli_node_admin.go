package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const workerFlagUsage = "on a node that is both a machine and a worker, change the worker instead of the machine"

func nodeCordonCommand() *cobra.Command {
	var worker bool
	c := standingCommand("cordon", "Give a machine no new releases, or a worker no new jobs; what runs continues",
		func(c *client.Client, ctx context.Context, name string, off bool) (*starling.Machine, error) {
			if worker {
				return c.CordonWorker(ctx, name, off)
			}
			return c.CordonNode(ctx, name, off)
		})
	c.Flags().BoolVar(&worker, "worker", false, workerFlagUsage)
	return c
}

// awaitIdle waits until a worker runs no job. If wait is 0, it only prints the worker's jobs.
func awaitIdle(cmd *cobra.Command, c *client.Client, name string, wait time.Duration) error {
	for end := time.Now().Add(wait); ; {
		d, err := c.Node(cmd.Context(), name)
		switch {
		case err != nil:
			return err
		case d.Worker == nil:
			return fmt.Errorf("%w: node %s is no longer a worker", starling.ErrConflict, name)
		case len(d.Worker.Jobs) == 0, wait == 0:
			return write(cmd.ErrOrStderr(), view.WorkerJobs(d.Worker.Jobs)+"\n")
		case time.Now().After(end):
			return &exitError{exitFailed, fmt.Sprintf("after %s, %s: wait longer, or run `starling cancel ID`", wait, view.WorkerJobs(d.Worker.Jobs))}
		}
		if err := retry.Sleep(cmd.Context(), pollEvery); err != nil {
			return err
		}
	}
}

func joinTokenCreateCommand() *cobra.Command {
	var n starling.NewJoinToken
	var ttl, removeAfter time.Duration
	var ephemeral bool
	var tags []string
	c := regionalCommand("create", "Create a join token; it is printed once", exactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) (err error) {
			n.TTL = starling.Duration(ttl)
			if ephemeral || cmd.Flags().Changed("remove-after") {
				if removeAfter == 0 {
					return starling.Invalidf("--remove-after", "must be at least %s", starling.MinRemoveAfter)
				}
				n.RemoveAfter = starling.Duration(removeAfter)
			}
			if n.Tags, err = parseTags(tags); err != nil {
				return err
			}
			k, err := c.CreateJoinToken(cmd.Context(), n)
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(cmd.OutOrStdout(), k)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "join token %s, for %d machines until %s\nshown only now: %s\n",
				k.ID, k.MaxUses, k.ExpiresAt.Format(time.RFC3339), k.Text)
			return err
		})
	f := c.Flags()
	f.StringVar(&n.Name, "name", "", "what it is for")
	f.IntVar(&n.Uses, "uses", starling.DefaultJoinTokenUses, "how many machines may enrol with it")
	f.DurationVar(&ttl, "ttl", starling.DefaultJoinTokenTTL, "how long it is valid")
	f.StringVar(&n.Zone, "zone", "", "the zone that its machines must be in")
	f.StringArrayVar(&tags, "tag", nil, "KEY=VALUE: a tag that its machines get, and cannot change; may be given again")
	f.BoolVar(&ephemeral, "ephemeral", false, "remove its machines automatically when they are gone; --uses then limits how many are enrolled at a time")
	f.DurationVar(&removeAfter, "remove-after", starling.DefaultRemoveAfter, "absence after which an ephemeral machine is removed; implies --ephemeral")
	return c
}

// parseTags reads KEY=VALUE pairs.
func parseTags(pairs []string) (map[string]string, error) {
	var tags map[string]string
	for _, p := range pairs {
		k, v, ok := strings.Cut(p, "=")
		if !ok || k == "" || v == "" {
			return nil, starling.Invalidf("--tag", "%q: want KEY=VALUE", p)
		}
		if have, twice := tags[k]; twice && have != v {
			return nil, starling.Invalidf("--tag", "%s has conflicting values %s and %s", k, have, v)
		}
		if tags == nil {
			tags = map[string]string{}
		}
		tags[k] = v
	}
	return tags, nil
}

func listJoinTokens(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
	tokens, err := c.JoinTokens(cmd.Context())
	if err != nil {
		return err
	}
	return a.show(cmd, tokens, "ID\tNAME\tZONE\tTAGS\tUSES\tEXPIRES\tREVOKED", func(row func(...any)) {
		for _, k := range tokens {
			row(k.ID, k.Name, k.Zone, tagText(k.Tags), fmt.Sprintf("%d of %d", k.Uses, k.MaxUses), k.ExpiresAt.Format(time.RFC3339), k.Revoked)
		}
	})
}
