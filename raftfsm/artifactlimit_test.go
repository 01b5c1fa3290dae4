package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRaisedLimitKeepsPushedArtifactsBesideReleases(t *testing.T) {
	const limit = 20
	for _, raised := range []bool{false, true} {
		d := newDriver(t)
		if d.fsm.limits.artifacts = limit; raised {
			d.must(d.cmd(TypeArtifactLimitRaise, ArtifactLimitRaise{}))
		}
		push := func(i int) starling.Digest {
			return d.must(d.cmd(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: starling.Digest{1, byte(i)}}}))[0].Artifact.Digest
		}
		batch := starling.Mirror{Home: "west", Index: 1}
		for i := range limit {
			app := starling.App{Name: fmt.Sprint("app-", i), Home: "west", Revision: 1}
			batch.Apps = append(batch.Apps, &app)
			batch.Releases = append(batch.Releases, &starling.Release{App: app.Name, Home: app.Home, Generation: starling.Generation{Epoch: 1, Sequence: 1}, Deployment: app.Name, Artifact: push(i)})
		}
		d.must(d.cmd(TypeMirror, Mirror{batch}))
		pushed := push(limit)
		push(limit + 1)
		if _, kept := d.fsm.View().Artifact(pushed); kept != raised {
			t.Errorf("raised: %t; the pushed artifact is kept: %t", raised, kept)
		}
		for i := range 5 * limit {
			push(i)
		}
		if n := len(d.fsm.View().Artifacts()); n > 2*limit {
			t.Errorf("%d records", n)
		}
	}
}

func TestHowManyArtifactRecordsAreDropped(t *testing.T) {
	// With a limit of 40 and three releases. A raised limit drops a twentieth more than it must.
	for raised, want := range map[bool][]int{false: {39, 40, 40, 40, 40, 40, 40}, true: {39, 40, 41, 42, 43, 41, 42}} {
		d, _, _ := released(t, 3)
		if d.fsm.limits.artifacts = 40; raised {
			d.do(TypeArtifactLimitRaise, ArtifactLimitRaise{})
		}
		var records []int
		for i := range 42 {
			d.pushFor("web", fmt.Sprint(i))
			records = append(records, len(d.fsm.View().Artifacts()))
		}
		wantEqual(t, fmt.Sprint("raised: ", raised), records[35:], want)
	}
}

func TestArtifactLimitIsNearFrom15000Releases(t *testing.T) {
	d := newDriver(t)
	nearWith := func(from, to int) bool {
		d.edit(func(t *tx) {
			for i := from; i < to; i++ {
				put(t, tableReleases, nil, &row[starling.Release]{rec: &starling.Release{App: "web", Generation: starling.Generation{Sequence: uint64(i)}}})
			}
		})
		return d.fsm.View().NearsArtifactLimit()
	}
	wantEqual(t, "14,999 releases", nearWith(0, 14_999), false)
	wantEqual(t, "15,000 releases", nearWith(14_999, 15_000), true)
	d.do(TypeArtifactLimitRaise, ArtifactLimitRaise{})
	wantEqual(t, "once it is raised", d.fsm.View().NearsArtifactLimit(), false)
}

func TestPushedArtifactIsKeptWhenAllOthersAreInUse(t *testing.T) {
	d := playUnfinished(t, "v1 v2 v3 v4")
	d.fsm.limits.artifacts = 4
	pushed := d.pushFor("web", "v5")
	_, kept := d.fsm.View().Artifact(pushed)
	d.pushFor("web", "v6")
	_, keptAfterAnother := d.fsm.View().Artifact(pushed)
	wantEqual(t, "kept, and kept after another push", [2]bool{kept, keptAfterAnother}, [2]bool{true, false})
}
