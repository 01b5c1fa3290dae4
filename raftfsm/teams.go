package raftfsm

import ()

// UsedGroups returns the groups that rules and apps' approvers name.
func (v View) UsedGroups() map[string]bool {
	used := map[string]bool{}
	add := func(groups []string) {
		for _, g := range groups {
			used[g] = true
		}
	}
	for _, r := range v.Rules().Rules {
		add(r.Groups)
	}
	for _, app := range v.Apps() {
		if a := app.Deploy.Strategy.Approvers; a != nil {
			add(a.Groups)
		}
	}
	return used
}
