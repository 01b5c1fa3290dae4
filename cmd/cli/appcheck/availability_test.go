package appcheck

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPlanWarnsIfAllMachinesStopTogether(t *testing.T) {
	for _, c := range []struct {
		limit          string
		machines       int
		overlap, warns bool
	}{
		{"", 3, false, true}, {"3", 3, false, true}, {"2", 3, false, false}, {"25%", 2, false, false},
		{"100%", 3, false, false}, {"", 1, false, false}, {"", 3, true, false},
	} {
		app := &starling.App{Name: "a", Deploy: starling.DeploySpec{Run: []string{"x"}, Strategy: starling.Strategy{MaxUnavailable: c.limit}}}
		app.SetDefaults()
		plan := &starling.Plan{Regions: []starling.PlanRegion{{Name: "eu", Machines: c.machines}}, Switches: []starling.SwitchPlan{{Overlap: c.overlap}}}
		if got := strings.Join(PlanWarnings(app, plan), "\n"); strings.Contains(got, "all machines in eu would stop together") != c.warns {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestHostsThatStopFirstNeedADelay(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*starling.DeploySpec)
		warns  bool
	}{
		"others serve meanwhile": {func(*starling.DeploySpec) {}, true},
		"with a delay":           {func(d *starling.DeploySpec) { d.DeregisterDelay = 1 }, false},
		"without hosts":          {func(d *starling.DeploySpec) { d.Hosts = nil }, false},
		"releases overlap":       {func(d *starling.DeploySpec) { d.Alone = false }, false},
		"all stop together":      {func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "" }, false},
		"a process stops first": {func(d *starling.DeploySpec) {
			*d = starling.DeploySpec{Strategy: d.Strategy, Processes: map[string]starling.Process{"site": {Run: d.Run, Hosts: d.Hosts, Alone: true}}}
		}, true},
		"only a worker is alone": {func(d *starling.DeploySpec) {
			web := starling.Process{Run: d.Run, Hosts: d.Hosts, Switch: d.Switch}
			*d = starling.DeploySpec{Strategy: d.Strategy, Processes: map[string]starling.Process{"web": web, "jobs": {Run: d.Run, Alone: true}}}
		}, false},
	} {
		app := &starling.App{Name: "a", Deploy: starling.DeploySpec{
			Run: []string{"x"}, Hosts: []string{"a.example"}, Switch: starling.SwitchProxy, Alone: true, Strategy: starling.Strategy{MaxUnavailable: "1"},
		}}
		c.change(&app.Deploy)
		app.SetDefaults()
		if got := strings.Join(Warnings(app, nil), "\n"); strings.Contains(got, `set deregister_delay = "12s"`) != c.warns {
			t.Errorf("%s: %q", name, got)
		}
	}
}
