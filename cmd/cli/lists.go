package cli

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxPageEntries      = 1000 // the largest limit that servers accept
	defaultPageEntries  = 100  // of deployments, without a limit
	defaultAuditEntries = 50
	recentDeployments   = 50 // listed by status --all
)

// activeDeployments returns all active deployments that were created before the given one, if any, newest first.
func activeDeployments(ctx context.Context, c *client.Client, app, before string) ([]*starling.Deployment, error) {
	all := []*starling.Deployment{}
	for {
		page, err := c.Deployments(ctx, starling.DeploymentFilter{App: app, Active: true, Before: before, Limit: maxPageEntries})
		if all = append(all, page...); err != nil || len(page) < maxPageEntries {
			return all, err
		}
		before = page[len(page)-1].ID
	}
}

// statusDeployments returns the active deployments, and with finished also the newest others.
func statusDeployments(cmd *cobra.Command, c *client.Client, app string, finished bool) ([]*starling.Deployment, error) {
	if !finished {
		return activeDeployments(cmd.Context(), c, app, "")
	}
	recent, err := c.Deployments(cmd.Context(), starling.DeploymentFilter{App: app, Limit: recentDeployments + 1})
	if err != nil || len(recent) <= recentDeployments {
		return recent, err
	}
	recent = recent[:recentDeployments]
	note(cmd, "showing the newest %d deployments and all active ones; starling history APP lists more", recentDeployments)
	older, err := activeDeployments(cmd.Context(), c, app, recent[len(recent)-1].ID)
	return slices.Concat(recent, older), err
}

// noteOlderHistory says how to continue a page of history, if the limit has truncated it.
func noteOlderHistory(cmd *cobra.Command, c *client.Client, app string, page []starling.HistoryEntry, limit int) {
	if limit <= 0 {
		limit = defaultPageEntries
	}
	if len(page) < limit {
		return
	}
	last := page[len(page)-1].ID
	if older, err := c.History(cmd.Context(), app, last, 1); err != nil {
		note(cmd, "cannot check for more deployments: %v", err)
	} else if len(older) > 0 {
		note(cmd, "there are more deployments: starling history %s --before %s%s", app, last, serverFlags(cmd))
	}
}

// auditPage returns the entries that f selects, and whether the limit may have truncated them.
func auditPage(ctx context.Context, c *client.Client, f starling.AuditFilter) (page []starling.AuditEntry, more bool, err error) {
	limit := cmp.Or(f.Limit, defaultAuditEntries)
	if limit > 0 && limit < maxPageEntries {
		f.Limit = limit + 1
	}
	if page, err = c.AuditEntries(ctx, f); err != nil || limit < 0 {
		return page, false, err
	}
	return page[:min(len(page), limit)], len(page) >= f.Limit, nil
}
