package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Undeployed is what has changed since an app's running release was deployed.
type Undeployed struct {
	Secrets  []string
	Settings []starling.FieldChange
}

// Warnings has one warning for the secrets, and one for the settings.
func (u Undeployed) Warnings(app string) (warnings []string) {
	if len(u.Secrets) > 0 {
		warnings = append(warnings, outdatedSecretsText(app, u.Secrets))
	}
	if len(u.Settings) > 0 {
		warnings = append(warnings, fmt.Sprintf("%[1]s does not run with its applied settings: %[2]s. "+
			"Its next deployment, such as `starling deploy %[1]s --current`, will use them", app, u.Settings[0].Field+AndMore(len(u.Settings)-1)))
	}
	return warnings
}

func outdatedSecretsText(app string, secrets []string) string {
	return fmt.Sprintf("%[1]s runs with earlier values of secrets: %[2]s. If those no longer work, "+
		"run `starling deploy %[1]s --current` instead of a rollback", app, strings.Join(secrets, ", "))
}
