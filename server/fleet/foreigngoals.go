package fleet

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	// foreignGoalsEvery is how often a large feed is published for changes that concern only other regions.
	foreignGoalsEvery = 10 * time.Second
	// In a larger region, only a term on "region" shows that a goal has no machine.
	maxMatchedMachines = 2000
)

// onlyForeignChanges reports whether a large feed differs from the published one only in goals that have no machine here.
func (t *feedContent) onlyForeignChanges(published *feedContent) bool {
	rest := *t
	rest.goals, rest.baselines = published.goals, published.baselines
	if len(t.goals) <= unpacedGoals || !rest.same(published) || !slices.Equal(t.cells, published.cells) {
		return false
	}
	var targets []string
	added, _ := goaldiff.Between(published.goals, t.goals)
	replaced, _ := goaldiff.Between(t.goals, published.goals)
	for _, g := range slices.Concat(added, replaced) {
		targets = append(append(targets, g.Deploy.Targets), g.Former...)
	}
	for _, r := range inOneOnly(t.baselines, published.baselines) {
		targets = append(targets, r.Deploy.Targets)
	}
	slices.Sort(targets)
	return !slices.ContainsFunc(slices.Compact(targets), func(text string) bool { return mayMatch(t.view, text) })
}

// inOneOnly returns the symmetric difference of two lists of records.
func inOneOnly[T any](a, b []*T) (out []*T) {
	odd := make(map[*T]bool, len(a))
	for _, r := range slices.Concat(a, b) {
		odd[r] = !odd[r]
	}
	for r, once := range odd {
		if once && r != nil {
			out = append(out, r)
		}
	}
	return out
}

func mayMatch(v raftfsm.View, targets string) bool {
	sel, err := starling.StoredSelector(targets)
	switch {
	case err != nil, targets == starling.StoppedTargets:
		return true
	case sel.ExcludesRegion(v.Region()):
		return false
	case v.CountMachines() > maxMatchedMachines:
		return true
	}
	for _, c := range v.Cells() {
		for m := range v.MachinesOf(c.Name) {
			if sel.Matches(&starling.Node{Name: m.Name, Region: v.Region(), Zone: m.Zone, Rack: m.Rack, Tags: m.Tags}) {
				return true
			}
		}
	}
	return false
}
