package proc

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUnsetNamesInHooksAndCheckAddresses(t *testing.T) {
	argv := []string{"./tool", "$PROT"}
	for name, c := range map[string]struct {
		spec   starling.DeploySpec
		always bool
	}{
		"run":       {spec: starling.DeploySpec{Run: argv}},
		"pre-hook":  {spec: starling.DeploySpec{Hooks: starling.Hooks{Pre: argv}}},
		"post-hook": {spec: starling.DeploySpec{Hooks: starling.Hooks{Post: argv}}},
		"http":      {starling.DeploySpec{Health: &starling.Health{HTTP: "http://127.0.0.1:$PROT/"}}, true},
		"tcp":       {starling.DeploySpec{Health: &starling.Health{TCP: "127.0.0.1:$PROT"}}, true},
	} {
		for _, all := range []bool{false, true} {
			if err := CheckVariables(&c.spec, Env{"PORT": "8080"}, all); (err != nil) != (all || c.always) {
				t.Errorf("%s, commands checked: %t: %v", name, all, err)
			}
		}
	}
}
