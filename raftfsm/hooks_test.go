package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOrderRunsNoWorkerHooks(t *testing.T) {
	wantEqual(t, "hooks", playUnfinished(t, "pre-hook v1 restart").job("d2").Hooks, nil)
}

func TestOnlyTheSameResultOfAHookCountsAsARetry(t *testing.T) {
	w := playUnfinished(t, "pre-hook v1:canary hook")
	lease := w.job("d1").Hooks[0].Lease
	wantError(t, "a retry", w.attempt(TypeHookEnd, HookEnd{ID: "d1", Hook: "pre.deployment", Lease: lease}), nil)
	wantError(t, "another lease", w.attempt(TypeHookEnd, HookEnd{ID: "d1", Hook: "pre.deployment", Lease: lease + 1}), starling.ErrFenced)
	wantError(t, "another hook", w.attempt(TypeHookEnd, HookEnd{ID: "d1", Hook: "post.deployment", Lease: lease}), starling.ErrConflict)
}
