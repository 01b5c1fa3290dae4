package raftfsm

import "slices"

// maxFormerNames bounds meta.FormerNames.
const maxFormerNames = 10_000

// HadMachine reports whether the name is among those that were last removed from the roster.
func (v View) HadMachine(name string) bool {
	return slices.Contains(v.meta.FormerNames, name)
}

func (t *tx) rememberNames(names ...string) {
	all := slices.Concat(t.meta.FormerNames, names)
	t.meta.FormerNames = all[max(0, len(all)-maxFormerNames):]
}
