package native

import (
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/agent/driver"
)

// unchangedIn returns the processes that can go on as part of another release. One that is down has its own restarts.
func (ms members) unchangedIn(spec *driver.Spec) members {
	return ms.where(func(m *member) bool {
		next := partNamed(spec, m.part.Name)
		now, _ := m.Status()
		return slices.Contains(spec.Unchanged, m.part.Name) && now != driver.Ended && maps.Equal(m.part.Ports, next.Ports)
	})
}

func partNamed(spec *driver.Spec, name string) driver.Part {
	if i := slices.IndexFunc(spec.Parts, func(p driver.Part) bool { return p.Name == name }); i >= 0 {
		return spec.Parts[i]
	}
	return driver.Part{}
}

// with returns the processes of both lists, by name.
func (ms members) with(others members) members {
	return slices.SortedStableFunc(slices.Values(slices.Concat(ms, others)), func(a, b *member) int { return strings.Compare(a.part.Name, b.part.Name) })
}

// takeOverKept makes the unchanged processes those of the new release, once that is committed.
func (r *replacement) takeOverKept() {
	if len(r.kept) == 0 {
		return
	}
	for _, m := range r.kept { // a single copy has no ports of its own
		m.copyPorts.Store(new(partNamed(r.spec, m.part.Name).CopyPorts))
	}
	r.next.members = r.next.with(r.kept)
	r.driver.Reassign(r.spec.Goal)()
}

// losesServer reports whether a process that has clients leaves the machine, while others stay.
func (r *replacement) losesServer() bool {
	return len(r.kept) > 0 && slices.ContainsFunc(r.drained, func(m *member) bool {
		return m.part.Serves && !slices.ContainsFunc(r.spec.Parts, func(p driver.Part) bool { return p.Process == m.part.Process })
	})
}
