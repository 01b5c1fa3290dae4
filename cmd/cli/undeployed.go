package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const adviceTimeout = 2 * time.Second

func rollOutAdvice(app string) string {
	return "to update a running app: starling deploy " + app + " --current"
}

// undeployedSecrets warns if an app runs with values that have since been replaced.
// It is advice only: a caller who may not list secrets gets no warning.
func undeployedSecrets(ctx context.Context, c *client.Client, s *starling.AppStatus) []string {
	if s.Release == nil || s.Next != nil || s.Condition == starling.ConditionStopped {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	d, err := c.Stale().Deployment(ctx, s.Release.ID)
	if err != nil || len(d.Spec.Deploy.SecretVersions) == 0 {
		return nil
	}
	secrets, err := c.Secrets(ctx, s.Name)
	if err != nil {
		return nil
	}
	var changed []string
	for _, secret := range secrets {
		if version, used := d.Spec.Deploy.SecretVersions[secret.Name]; used && version != secret.Version {
			changed = append(changed, secret.Name)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%[1]s runs with earlier values of secrets: %[2]s. If those no longer work, "+
		"run `starling deploy %[1]s --current` instead of a rollback", s.Name, strings.Join(changed, ", "))}
}
