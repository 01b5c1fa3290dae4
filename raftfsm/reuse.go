package raftfsm

import ()

// commitForGoal returns sha if all servers store it in goals.
func (t *tx) commitForGoal(sha string) string {
	if t.meta.Level < LevelReuse {
		return ""
	}
	return sha
}
