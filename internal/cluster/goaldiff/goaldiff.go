// Package goaldiff compares successive lists of goals, so that a change of one goal does not cost work for every app.
// Goals are never modified, so an equal pointer means an equal goal.
package goaldiff

import "github.com/starlingdeploy/starling/pkg/starling"

// Between returns the goals of next that old lacks, and the apps that have no goal any more. Both lists are sorted by app.
// Otherwise changed may include unchanged goals, and removed may include apps that are also in changed.
func Between(old, next []*starling.Goal) (changed []*starling.Goal, removed []string) {
	if len(old) == len(next) && len(old) > 0 && &old[0] == &next[0] {
		return nil, nil
	}
	for len(old)+len(next) > 0 {
		switch both := len(old) > 0 && len(next) > 0; {
		case both && old[0] == next[0]:
			old, next = old[1:], next[1:]
		case both && appOf(old[0]) == appOf(next[0]):
			changed, old, next = append(changed, next[0]), old[1:], next[1:]
		case len(next) == 0, both && appOf(old[0]) < appOf(next[0]):
			removed, old = append(removed, appOf(old[0])), old[1:]
		default:
			changed, next = append(changed, next[0]), next[1:]
		}
	}
	return changed, removed
}

func appOf(g *starling.Goal) string {
	if g == nil {
		return ""
	}
	return g.App
}

// Tracker remembers the previous list. The zero value has seen an empty one.
type Tracker struct{ last []*starling.Goal }

// Next returns the differences from the previous list. It keeps goals, which must not be modified.
func (t *Tracker) Next(goals []*starling.Goal) (changed []*starling.Goal, removed []string) {
	changed, removed = Between(t.last, goals)
	t.last = goals
	return changed, removed
}
