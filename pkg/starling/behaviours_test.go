package starling

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A new behaviour must not appear in these lists, because apps with these versions exist.
func TestReleasedDefaultsKeepTheirBehaviours(t *testing.T) {
	for version, want := range map[Defaults][]Behaviour{
		Defaults1: {},
		Defaults2: {SharesPort, OverlapsWithAnyCheck, LimitsMemoryPerProcess},
		Defaults3: {SharesPort},
		Defaults4: {SharesPort, RefusesClientsWhileUnhealthy, DrainsBeforeRestart, PreservesHeaders, StopsFirstWithDataDir,
			ChecksImagePrograms, HooksUseImageHome, RequiresUTF8Secrets},
	} {
		for b := range behaviourCount {
			for _, d := range []DeploySpec{{RecordedDefaults: version}, {Defaults: version, RecordedDefaults: Defaults4}} {
				if got := b.AppliesTo(&d); got != slices.Contains(want, b) {
					t.Errorf("defaults %d: %q is %t", version, behaviours[b].change, got)
				}
			}
		}
	}
}

func TestDefaultsAboveNamesWhatAffectsTheApp(t *testing.T) {
	for name, c := range map[string]struct {
		spec         DeploySpec
		from         Defaults
		want, absent string
	}{
		"proxy":             {DeploySpec{Switch: SwitchProxy}, Defaults3, "503", "restart_after"},
		"container":         {DeploySpec{Container: &Container{}}, Defaults3, "/home/build", "data_dir"},
		"removed behaviour": {DeploySpec{Limits: &Limits{MemoryMB: 9}}, Defaults2, "the sum", "each process"},
		"already in use":    {DeploySpec{Switch: SwitchProxy}, Defaults4, "{5 ", "503"},
		"latest":            {DeploySpec{}, LatestDefaults, "[]", "{"},
	} {
		if got := fmt.Sprint(c.spec.DefaultsAbove(c.from)); !strings.Contains(got, c.want) || strings.Contains(got, c.absent) {
			t.Errorf("%s: %s, want %q without %q", name, got, c.want, c.absent)
		}
	}
}
