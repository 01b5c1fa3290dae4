package appstate

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEarlierReleasesOfAnAppThatDoesNotRun(t *testing.T) {
	t.Parallel()
	ran := &starling.Goal{Artifact: starling.Digest{1}, Deploy: starling.DeploySpec{Run: []string{"./app"}}}
	stopped, staged, rotated := *ran, *ran, *ran
	stopped.Deploy.Targets, staged.Artifact, rotated.Deploy.SecretVersions = starling.StoppedTargets, starling.Digest{2}, map[string]uint64{"KEY": 2}
	releases := []ReleaseRecord{{Artifact: ran.Artifact, Complete: true}, {Artifact: staged.Artifact, Complete: true, Unused: true}}
	for name, c := range map[string]struct {
		rec  Record
		want bool
	}{
		"drained":                  {Record{Goal: ran, Stood: &Stood{Running: ran}, Releases: releases}, true},
		"started as a drain began": {Record{Goal: ran, Running: ran, Stood: &Stood{}, Releases: releases}, true},
		"stopped":                  {Record{Goal: &stopped, Releases: releases}, true},
		"never ran":                {Record{Goal: ran, Releases: releases}, false},
	} {
		e := c.rec.Earlier()
		if e.Include(ran) != c.want || e.Include(&rotated) != c.want || e.Include(&staged) {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestEarlierReleasesAreThoseThatHaveRunWithoutAChosenUser(t *testing.T) {
	t.Parallel()
	const running, former, partial, staged = 1, 2, 3, 4
	releases := []ReleaseRecord{
		{Artifact: starling.Digest{running}, Complete: true}, {Artifact: starling.Digest{former}, Complete: true},
		{Artifact: starling.Digest{partial}}, {Artifact: starling.Digest{staged}, Complete: true, Unused: true},
	}
	run := []string{"./app"}
	for name, c := range map[string]struct {
		deploy starling.DeploySpec
		want   []starling.Digest
	}{
		"no user":      {starling.DeploySpec{Run: run}, []starling.Digest{{running}, {former}}},
		"a named user": {starling.DeploySpec{Run: run, User: "nobody"}, []starling.Digest{{former}}},
		"a container":  {starling.DeploySpec{Run: run, Container: &starling.Container{}}, []starling.Digest{{former}}},
		"only files":   {starling.DeploySpec{}, []starling.Digest{{former}}},
	} {
		stop := &starling.Goal{Artifact: starling.Digest{staged}, Deploy: starling.DeploySpec{Run: run, Targets: starling.StoppedTargets}}
		rec := Record{Goal: stop, Running: &starling.Goal{Artifact: starling.Digest{running}, Deploy: c.deploy}, Releases: releases}
		if e := rec.Earlier(); !slices.Equal(e.Artifacts, c.want) || e.Include(nil) {
			t.Errorf("%s: %v, want %v", name, e.Artifacts, c.want)
		}
	}
	if e := new(Record).Earlier(); e != nil {
		t.Errorf("a new app has %+v", e)
	}
}
