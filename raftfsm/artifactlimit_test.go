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
