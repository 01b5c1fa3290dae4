package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const adviceTimeout = 2 * time.Second

func rollOutAdvice(app string) string {
	return "to update a running app: starling deploy " + app + " --current"
}

// undeployed is what has changed since an app's running release was deployed.
type undeployed struct {
	secrets  []string
	settings []starling.FieldChange
}

// findUndeployed is advice only: it omits what the caller may not read, or cannot read in time.
func findUndeployed(ctx context.Context, c *client.Client, s *starling.AppStatus) (u undeployed) {
	if s.Release == nil || s.Next != nil || s.Condition == starling.ConditionStopped {
		return u
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	d, err := c.Stale().Deployment(ctx, s.Release.ID)
	if err != nil {
		return u
	}
	if app, err := c.Stale().App(ctx, s.Name); err == nil && app != nil {
		u.settings = runtimeChanges(d.Spec.Deploy, app.Deploy)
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
			u.secrets = append(u.secrets, secret.Name)
		}
	}
	return u
}

// runtimeChanges omits settings that only control a rollout, which rollbacks also alter.
func runtimeChanges(running, applied starling.DeploySpec) []starling.FieldChange {
	running.Strategy, running.Hooks, running.Deadline = applied.Strategy, applied.Hooks, applied.Deadline
	running.SecretVersions = applied.SecretVersions
	return starling.DiffSpecs(&starling.App{Deploy: running}, &starling.App{Deploy: applied})
}

func (u undeployed) warnings(app string) (warnings []string) {
	if len(u.secrets) > 0 {
		warnings = append(warnings, outdatedSecretsText(app, u.secrets))
	}
	if len(u.settings) > 0 {
		warnings = append(warnings, fmt.Sprintf("%[1]s does not run with its applied settings: %[2]s. "+
			"Its next deployment, such as `starling deploy %[1]s --current`, will use them", app, u.settings[0].Field+andMore(len(u.settings)-1)))
	}
	return warnings
}

func outdatedSecretsText(app string, secrets []string) string {
	return fmt.Sprintf("%[1]s runs with earlier values of secrets: %[2]s. If those no longer work, "+
		"run `starling deploy %[1]s --current` instead of a rollback", app, strings.Join(secrets, ", "))
}

// outdatedSecretsByApp checks the first few unhealthy apps, since a summary has no space for more hints.
func outdatedSecretsByApp(ctx context.Context, c *client.Client, apps []starling.AppStatus, ailments []starling.Ailment) map[string][]string {
	const maxApps = 5
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	secrets := map[string][]string{}
	for _, s := range apps {
		if len(secrets) < maxApps && slices.ContainsFunc(ailments, func(a starling.Ailment) bool { return a.App == s.Name }) {
			secrets[s.Name] = findUndeployed(ctx, c, &s).secrets
		}
	}
	return secrets
}
