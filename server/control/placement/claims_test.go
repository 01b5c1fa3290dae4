package placement

import (
	"fmt"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// release commits the releases 1 to 8 of "web", and a goal for the last one.
func (l *leader) release(spec starling.DeploySpec, lastProven byte) {
	m := starling.Mirror{Goals: []*starling.Goal{goalOf("web", 8)}}
	m.Goals[0].Deploy = spec
	for n := byte(1); n <= 8; n++ {
		g := goalOf("web", n)
		m.Releases = append(m.Releases, &starling.Release{
			App: g.App, Home: g.Home, Origin: g.Origin, Artifact: g.Artifact, Generation: g.Generation, Deploy: spec,
			State: starling.ReleaseOnTrial, LastProven: goalOf("web", lastProven).Generation,
		})
	}
	l.mirror(m)
}

func TestWhichReleasesTheCachesKeep(t *testing.T) {
	for name, c := range map[string]struct {
		spec       starling.DeploySpec
		lastProven byte
		want       []byte
	}{
		"five at least":                   {starling.DeploySpec{Keep: 3}, 7, []byte{4, 5, 6, 7, 8}},
		"as many as the machines":         {starling.DeploySpec{Keep: 6}, 7, []byte{3, 4, 5, 6, 7, 8}},
		"also the last proven one":        {starling.DeploySpec{Keep: 3}, 2, []byte{2, 4, 5, 6, 7, 8}},
		"none where the app does not run": {starling.DeploySpec{Targets: elsewhere}, 7, nil},
	} {
		l := newLeader(t)
		if l.release(c.spec, c.lastProven); !slices.Equal(l.wanted(), c.want) {
			t.Errorf("%s: wanted %v, want %v", name, l.wanted(), c.want)
		}
	}
}

// appWithBuilds returns an app of the region "west" that has kept builds of some artifacts.
func appWithBuilds(name string, artifacts ...byte) *starling.App {
	app := &starling.App{Name: name, Home: "west", Deploy: starling.DeploySpec{Run: []string{"web"}}}
	app.SetDefaults()
	for _, n := range artifacts {
		app.Upkeep.Builds = app.Upkeep.Builds.With(starling.KeptBuild{ID: fmt.Sprint("b", n), Artifact: starling.Digest{n}}, nil)
	}
	return app
}

func TestBuildsAreWantedWhileTheyAreKept(t *testing.T) {
	l := newLeader(t)
	for i, step := range []struct {
		app  *starling.App
		want []byte
	}{
		{appWithBuilds("web", 1), []byte{1}},
		{appWithBuilds("api", 2), []byte{1, 2}},
		{appWithBuilds("web", 3), []byte{2, 3}},
		{appWithBuilds("web"), []byte{2}},
	} {
		if l.mirror(starling.Mirror{Apps: []*starling.App{step.app}}); !slices.Equal(l.wanted(), step.want) {
			t.Errorf("step %d: wanted %v, want %v", i, l.wanted(), step.want)
		}
	}
}

func TestOnlyItsOriginAndHomeKeepABuildThatRunsElsewhere(t *testing.T) {
	const storedHere, storedElsewhere = 1, 2
	l := newLeader(t)
	l.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: starling.Digest{storedHere}}})
	for _, c := range []struct {
		artifact byte
		home     string
		claims   int
	}{{storedHere, "west", 1}, {storedElsewhere, "east", 1}, {storedElsewhere, "west", 0}} {
		app := appWithBuilds("web", c.artifact)
		app.Home, app.Deploy.Targets = c.home, elsewhere
		if got := buildClaims(l.FSM.View(), app).all; len(got) != c.claims {
			t.Errorf("%+v: claims %v", c, got)
		}
	}
}
