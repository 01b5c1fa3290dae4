package view

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUndeployedChangesHaveAWarningForEachKind(t *testing.T) {
	const (
		secrets  = "warning: web runs with earlier values of secrets: KEY. If those no longer work, run `starling deploy web --current` instead of a rollback\n"
		settings = "warning: web does not run with its applied settings: deploy.port%s. Its next deployment, such as `starling deploy web --current`, will use them\n"
	)
	changes := []starling.FieldChange{{Field: "deploy.port"}, {Field: "deploy.run"}}
	for want, u := range map[string]Undeployed{
		"":                        {},
		fmt.Sprintf(settings, ""): {Settings: changes[:1]},
		secrets + fmt.Sprintf(settings, " and 1 more"): {Secrets: []string{"KEY"}, Settings: changes},
	} {
		wantText(t, Warnings(u.Warnings("web")), want)
	}
}
