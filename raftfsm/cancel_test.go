package raftfsm

import "testing"

func TestCancelRevertsWithoutAutoRevert(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2:canary cancel":           "v1",
		"v1 v2:canary abort":            "v1",
		"v1 no-revert v2:canary cancel": "v1",
		"v1 no-revert v2:canary abort":  "v2",
	} {
		if got := playUnfinished(t, story).runs(); got != want {
			t.Errorf("%s: machines run %s, want %s", story, got, want)
		}
	}
}
