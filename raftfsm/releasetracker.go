package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// ReleaseTracker finds the apps whose releases differ between successive views. It compares pointers, and reads only changed rows.
type ReleaseTracker struct{ last, spare []*row[starling.Release] }

// ChangedApps returns the apps whose releases have changed since the previous call. Some may be repeated.
func (t *ReleaseTracker) ChangedApps(v View) (apps []string) {
	next := t.spare[:0]
	v.table(tableReleases).Ascend(func(it item) bool {
		next = append(next, it.row.(*row[starling.Release]))
		return true
	})
	old := t.last
	t.last, t.spare = next, old
	for len(old)+len(next) > 0 {
		switch both := len(old) > 0 && len(next) > 0; {
		case both && old[0] == next[0]:
			old, next = old[1:], next[1:]
		case len(next) == 0, both && old[0].rec.App <= next[0].rec.App:
			apps, old = append(apps, old[0].rec.App), old[1:]
		default:
			apps, next = append(apps, next[0].rec.App), next[1:]
		}
	}
	return apps
}
