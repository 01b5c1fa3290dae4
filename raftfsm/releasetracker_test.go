package raftfsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReleaseTrackerNamesTheChangedApps(t *testing.T) {
	d := newDriver(t)
	var tracker ReleaseTracker
	// "+a1" stores release 1 of app a, and "-a1" drops it.
	for _, c := range []struct{ changes, want string }{
		{"", ""},
		{"+b1 +d1", "b d"},
		{"", ""},
		{"+a1", "a"},
		{"+c1", "c"},
		{"+e1", "e"},
		{"+c2", "c"},
		{"-c1 +c3", "c"},
		{"+b1", "b"},
		{"-a1 -d1", "a d"},
		{"-e1", "e"},
		{"", ""},
		{"-b1 -c2 -c3", "b c"},
	} {
		d.edit(func(t *tx) {
			for word := range strings.FieldsSeq(c.changes) {
				r := &row[starling.Release]{rec: &starling.Release{App: word[1:2], Generation: starling.Generation{Sequence: uint64(word[2])}}}
				if word[0] == '+' {
					put(t, tableReleases, nil, r)
				} else {
					drop(t, tableReleases, r)
				}
			}
		})
		apps := tracker.ChangedApps(d.fsm.View())
		slices.Sort(apps)
		wantEqual(t, "after "+c.changes, strings.Join(slices.Compact(apps), " "), c.want)
	}
}
