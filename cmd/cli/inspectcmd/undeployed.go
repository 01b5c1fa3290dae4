package inspectcmd

import (
	"context"
	"slices"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// findUndeployed is advice only: it omits what the caller may not read, or cannot read in time.
func findUndeployed(ctx context.Context, c *client.Client, s *starling.AppStatus) (u view.Undeployed) {
	if s.Release == nil || s.Next != nil || s.Condition == starling.ConditionStopped {
		return u
	}
	ctx, cancel := context.WithTimeout(ctx, command.AdviceTimeout)
	defer cancel()
	d, err := c.Stale().Deployment(ctx, s.Release.ID)
	if err != nil {
		return u
	}
	if app, err := c.Stale().App(ctx, s.Name); err == nil && app != nil {
		u.Settings = starling.PendingSettings(d.Spec.Deploy, app.Deploy)
	}
	if len(d.Spec.Deploy.SecretVersions) == 0 {
		return u
	}
	secrets, err := c.Secrets(ctx, s.Name)
	if err != nil {
		return u
	}
	for _, secret := range secrets {
		if version, used := d.Spec.Deploy.SecretVersions[secret.Name]; used && version != secret.Version {
			u.Secrets = append(u.Secrets, secret.Name)
		}
	}
	return u
}

// outdatedSecretsByApp checks the first few unhealthy apps, since a summary has no space for more hints.
func outdatedSecretsByApp(ctx context.Context, c *client.Client, apps []starling.AppStatus, ailments []starling.Ailment) map[string][]string {
	const maxApps = 5
	ctx, cancel := context.WithTimeout(ctx, command.AdviceTimeout)
	defer cancel()
	secrets := map[string][]string{}
	for _, s := range apps {
		if len(secrets) < maxApps && slices.ContainsFunc(ailments, func(a starling.Ailment) bool { return a.App == s.Name }) {
			secrets[s.Name] = findUndeployed(ctx, c, &s).Secrets
		}
	}
	return secrets
}
