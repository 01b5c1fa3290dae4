package native

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFailingChecksRestartNothingByDefault(t *testing.T) {
	app := starling.App{Deploy: starling.DeploySpec{Run: []string{"./web"}, Health: &starling.Health{Exec: []string{"false"}}}}
	app.SetDefaults()
	s := service{check: &health.Checker{Spec: *app.Deploy.Health}}
	if s.staysUnhealthy(t.Context()) != nil {
		t.Errorf("the process would be restarted after %s", s.restartAfter())
	}
}
