package rollbackdiff

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func deployment(spec starling.DeploySpec) *starling.Deployment {
	d := new(starling.Deployment)
	d.Spec.Deploy = spec
	return d
}

func TestSettingsThatARollbackRestores(t *testing.T) {
	type spec = starling.DeploySpec
	const minute = starling.Duration(time.Minute)
	hook := func(command string) *starling.Deployment {
		return deployment(spec{Hooks: starling.Hooks{Pre: []string{command}}})
	}
	stop := func(d *starling.Deployment) *starling.Deployment {
		d.Order = starling.OrderStop
		return d
	}
	skipping := func(d *starling.Deployment) *starling.Deployment {
		d.SkippedHooks = []string{"pre"}
		return d
	}
	for name, c := range map[string]struct {
		from, rollback *starling.Deployment
		want           []string
	}{
		"other targets":      {deployment(spec{Targets: "a"}), deployment(spec{Targets: "b"}), []string{"deploy.targets"}},
		"a stop's targets":   {deployment(spec{Targets: starling.StoppedTargets}), deployment(spec{Targets: "b"}), nil},
		"rollout controls":   {deployment(spec{Deadline: minute, Strategy: starling.Strategy{AwaitVisitors: true}}), deployment(spec{}), nil},
		"secret versions":    {deployment(spec{SecretVersions: map[string]uint64{"KEY": 2}}), deployment(spec{}), nil},
		"current app values": {deployment(spec{DeregisterDelay: minute, Hosts: []string{"example.com"}}), deployment(spec{}), nil},

		"a hook returns":                 {deployment(spec{}), hook("migrate"), []string{"deploy.hooks.pre"}},
		"a hook goes":                    {hook("migrate"), deployment(spec{}), []string{"deploy.hooks.pre"}},
		"an order has no hooks":          {stop(deployment(spec{})), hook("migrate"), nil},
		"the rollback skips a hook":      {hook("migrate"), skipping(deployment(spec{})), nil},
		"a hook that neither has lost":   {skipping(hook("migrate")), skipping(hook("seed")), []string{"deploy.hooks.pre"}},
		"other settings beside an order": {stop(deployment(spec{})), deployment(spec{Port: 80}), []string{"deploy.port"}},
	} {
		var got []string
		for _, change := range Settings(c.from, c.rollback) {
			got = append(got, change.Field)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSecretsWhoseVersionsDifferAreListedOnceByName(t *testing.T) {
	from := deployment(starling.DeploySpec{SecretVersions: map[string]uint64{"CHANGED": 3, "REMOVED": 1, "SAME": 2}})
	rollback := deployment(starling.DeploySpec{SecretVersions: map[string]uint64{"ADDED": 4, "CHANGED": 2, "SAME": 2}})
	want := []starling.SecretChange{{Name: "ADDED", New: 4}, {Name: "CHANGED", Old: 3, New: 2}, {Name: "REMOVED", Old: 1}}
	if got := Secrets(from, rollback); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
