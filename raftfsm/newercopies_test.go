package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAReleasedCopyOutlastsAnAppThatWasReappliedAfterARestore(t *testing.T) {
	const afterRestore = IndexStep + 5
	for name, c := range map[string]struct {
		sent starling.App
		kept bool
	}{
		"another app after a restore":   {starling.App{ID: "second", Revision: afterRestore}, true},
		"another app without a restore": {starling.App{ID: "second", Revision: 20}, false},
		"the same app":                  {starling.App{ID: "first", Revision: afterRestore}, false},
		"an app without an ID":          {starling.App{Revision: afterRestore}, false},
		"the successor of a deleted":    {starling.App{ID: "second", Revision: afterRestore, DeletedAt: epoch}, false},
		"another app in a later epoch":  {starling.App{ID: "second", Revision: afterRestore, Epoch: 2}, false},
	} {
		v := newDriver(t).mirrorNext("west", starling.Mirror{
			Apps:     []*starling.App{mirroredApp(starling.App{ID: "first", Revision: 10})},
			Releases: []*starling.Release{{App: "web", Home: "west"}},
		})
		batch := starling.Mirror{Home: "west", Apps: []*starling.App{mirroredApp(c.sent)}}
		v.KeepNewerCopies(&batch)
		wantEqual(t, name, len(batch.Apps) == 0, c.kept)
	}
}
