package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARegionSendsOnlyItsOwnClaimsOnACopiedArtifact(t *testing.T) {
	push := func(d *driver) { d.release("web", "A", starling.PhaseQueued) }
	hear := func(d *driver) {
		claims := &starling.Claims{Apps: []starling.Owner{{App: "api", At: epoch}}}
		d.mirrorNext("north", starling.Mirror{Artifacts: []*starling.Artifact{{Digest: digestOf("A"), Region: "west", Claims: claims}}})
	}
	for name, c := range map[string]struct {
		level int
		claim func(*driver)
		sent  int
	}{
		"its own":             {6, push, 1},
		"in a log of level 5": {5, push, 0},
		"a third region's":    {6, hear, 0},
	} {
		d := newDriver(t)
		d.storedLevel = c.level
		d.applyTargets("web", "")
		d.mirrorNext("west", starling.Mirror{Artifacts: []*starling.Artifact{{Digest: digestOf("A"), Region: "west"}}})
		c.claim(d)
		wantEqual(t, name, len(d.fsm.View().ChangedSince("east", 0).Artifacts), c.sent)
	}
}
