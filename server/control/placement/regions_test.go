package placement

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Targets, as seen from the region "east".
const here, elsewhere, stopped = "region == east", "region == north", starling.StoppedTargets

func TestTheHomeIsTheFirstFetcher(t *testing.T) {
	d := &starling.Deployment{Home: "west", Regions: []starling.Placing{{Name: "east"}, {Name: "west"}}}
	if got := Fetchers(d); !slices.Equal(got, []string{"west", "east"}) {
		t.Errorf("fetchers: %v", got)
	}
}

func TestWhichDeploymentsARegionFetches(t *testing.T) {
	for _, c := range []struct {
		targets, listed string
		want            bool
	}{{here, "north", true}, {elsewhere, "east", true}, {elsewhere, "north", false}, {stopped, "north", false}} {
		l := newLeader(t)
		l.deploy(1, starling.Deployment{Spec: starling.App{Deploy: starling.DeploySpec{Targets: c.targets}}, Regions: []starling.Placing{{Name: c.listed}}})
		if got := l.wanted(); (len(got) > 0) != c.want {
			t.Errorf("%+v: wanted %v", c, got)
		}
	}
}

func TestWhichRegionsKeepReleases(t *testing.T) {
	for name, c := range map[string]struct {
		home, goal string
		releases   []string // their targets, newest first
		want       bool
	}{
		"it runs here":                    {"west", here, []string{elsewhere}, true},
		"it has moved away":               {"west", elsewhere, []string{here}, false},
		"this is its home":                {"east", elsewhere, nil, true},
		"it would restart here":           {"west", stopped, []string{stopped, here, elsewhere}, true},
		"it would restart elsewhere":      {"west", stopped, []string{stopped, elsewhere, here}, false},
		"it cannot restart":               {"west", stopped, []string{stopped}, false},
		"it cannot, and this is its home": {"east", stopped, nil, true},
	} {
		var releases []*starling.Release
		for _, targets := range c.releases {
			releases = append(releases, &starling.Release{Deploy: starling.DeploySpec{Targets: targets}})
		}
		if KeepsReleases(&starling.Goal{Home: c.home, Deploy: starling.DeploySpec{Targets: c.goal}}, releases, "east") != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
