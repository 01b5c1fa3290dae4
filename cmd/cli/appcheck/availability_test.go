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
