package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showAilments prints the unhealthy apps that choose selects, or nothing if there are none.
func showAilments(cmd *cobra.Command, c *client.Client, choose func(*starling.Ailment) bool) error {
	all, err := c.Ailments(cmd.Context())
	switch {
	case errors.Is(err, starling.ErrNotFound): // a server of the first release
		return nil
	case err != nil:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for unhealthy apps: %v\n", err)
		return err
	}
	var chosen []starling.Ailment
	for _, a := range all {
		if choose(&a) { // it may change a
			chosen = append(chosen, a)
		}
	}
	return show(cmd, outputStyle(cmd).Ailments(chosen, time.Now()))
}

// whyOf explains the named deployment. If name is an app, it explains the deployment of its unhealthy release or the rollout that replaces it, or else
// its newest one.
func whyOf(ctx context.Context, c *client.Client, name, machine, region string) (*starling.Why, error) {
	w, err := c.Why(ctx, name, machine, region)
	if !errors.Is(err, starling.ErrNotFound) || starling.CheckName("app", name) != nil {
		return w, err
	}
	if ailments, aerr := c.Ailments(ctx); aerr == nil {
		for _, a := range ailments {
			if a.App != name {
				continue
			}
			if next, err := c.Deployments(ctx, starling.DeploymentFilter{App: name, Limit: 1}); err == nil && len(next) > 0 && next[0].Phase == starling.PhaseRollingOut {
				a.Deployment = next[0].ID // its explanation includes the ailment
			}
			return c.Why(ctx, a.Deployment, machine, region)
		}
	}
	newest, derr := c.Deployments(ctx, starling.DeploymentFilter{App: name, Limit: recentDeployments})
	if i := slices.IndexFunc(newest, func(d *starling.Deployment) bool { return d.EndCause() != starling.CauseUnrelatedPush }); i > 0 {
		newest = newest[i:]
	}
	if derr != nil || len(newest) == 0 {
		if !strings.HasPrefix(name, "d-") { // an app was meant
			if _, appErr := c.App(ctx, name); appErr != nil || derr != nil {
				return nil, cmp.Or(appErr, derr)
			}
			return nil, starling.Advise(fmt.Errorf("app %s has no deployment", name), "starling deploy %s creates one", name)
		}
		return nil, err
	}
	return c.Why(ctx, newest[0].ID, machine, region)
}
