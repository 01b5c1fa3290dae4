package agent

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A server drops the fields that it does not know. So an app that sets a field must need a log level above
// that of every release without the field.
func TestEveryDeployFieldHasALevel(t *testing.T) {
	setByServers := map[string]bool{"DeploySpec.Attestation": true, "DeploySpec.SecretVersions": true, "DeploySpec.RecordedDefaults": true}
	setByServers["TrafficAnalysis.BriefWaits"] = true // an app that loses it waits as in those releases
	for _, release := range released.All(t) {
		api := "\n" + strings.Join(release.Facts(t), "\n")
		walkSpec(reflect.TypeFor[starling.DeploySpec](), nil, func(field string, path []string) {
			if setByServers[field] || strings.Contains(api, "\ngo starling."+field+" ") {
				return
			}
			var app starling.App
			fillSpec(reflect.ValueOf(&app.Deploy).Elem(), path, true)
			apply, err := raftfsm.NewCommand(raftfsm.TypeAppApply, time.Unix(1, 0), "", raftfsm.AppApply{App: app})
			if err != nil {
				t.Fatal(err)
			}
			if apply.Needs() <= release.Level {
				t.Errorf("%s at %v needs level %d, but release %s of level %d would drop it", field, path, apply.Needs(), release.Commit, release.Level)
			}
		})
	}
}
