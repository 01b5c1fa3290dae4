package raftfsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// rollingBack starts a rollback to a release with hooks, in a region that uses the given level.
func rollingBack(t *testing.T, level int, hooks starling.Hooks) (*wayBack, *starling.Deployment) {
	t.Helper()
	w := newStoredWayBack(t, level)
	w.apply(func(d *starling.DeploySpec) { d.Hooks = hooks })
	for _, s := range []Submit{{Artifact: starling.DigestOf([]byte("v1")), ID: "v1"}, {Artifact: starling.DigestOf([]byte("v2")), ID: "v2"}, {Rollback: true, Stepwise: true, ID: "back"}} {
		s.App = "web"
		w.must(w.cmd(TypeSubmit, s))
		w.rollOut(s.ID)
		if s.Rollback {
			break
		}
		w.succeed(s.ID)
	}
	d, _ := w.fsm.View().Deployment("back")
	return w, d
}

// endNextHook runs the first hook of a deployment that has not ended.
func (w *wayBack) endNextHook(id string, failed bool) {
	if !HooksPending(w.job(id)) {
		w.do(TypeHookBegin, HookBegin{ID: id})
	}
	hooks := w.job(id).Hooks
	h := hooks[slices.IndexFunc(hooks, func(h starling.HookRun) bool { return !h.Ended() })]
	lease := w.do(TypeHookLease, HookLease{ID: id, Hook: h.Name(), Worker: "w1", Region: h.Region}).Index
	w.do(TypeHookEnd, HookEnd{ID: id, Hook: h.Name(), Lease: lease, Failed: failed})
}

func (w *wayBack) wantSkipAdvice(id string, want bool) {
	w.t.Helper()
	if d, _ := w.fsm.View().Deployment(id); d.Phase != starling.PhaseFailed || strings.Contains(d.Reason, "--skip-hooks") != want {
		w.t.Errorf("want advice %v at level %d; %s: %s", want, w.fsm.View().Level(), d.Phase, d.Reason)
	}
}

func TestSkipAdviceAfterMachineFailure(t *testing.T) {
	for cause, isHook := range map[string]bool{
		`pre-hook: ["migrate"]: exit status 1`:             true,
		`1 failed (m1: post-hook: ["warm"] timed out)`:     true,
		`m1: pre-hook ["migrate" "$DB"]: $DB is not set`:   true,
		`m1: webhook: connection refused`:                  false,
		`hook-1: GET /pre-hook: status 500`:                false,
		`m1: exit status 1: running the shutdown hook now`: false,
	} {
		// A stored entry of level 5 must replay to the same reason.
		for level, want := range map[int]bool{5: true, 6: isHook} {
			w, d := rollingBack(t, level, starling.Hooks{Pre: []string{"migrate"}, Post: []string{"warm"}})
			w.must(w.cmd(TypeFinish, Finish{ID: d.ID, Phase: starling.PhaseFailed, Reason: cause}))
			w.wantSkipAdvice(d.ID, want)
		}
	}
}

func TestSkipAdviceFollowsWorkerHookState(t *testing.T) {
	for state, want := range map[string]bool{"failed": true, "overdue": true, "waiting": false, "done": false} {
		w, d := rollingBack(t, 6, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}}})
		if state == "failed" || state == "done" {
			w.endNextHook(d.ID, state == "failed")
		}
		if state != "waiting" {
			w.clock = d.Deadline
		}
		if state != "failed" {
			w.must(w.cmd(TypeFinish, Finish{ID: d.ID, Phase: starling.PhaseFailed, Reason: state}))
		}
		w.wantSkipAdvice(d.ID, want)
	}
}

func TestStoredFailureWithoutTheWordHookGetsNoSkipAdvice(t *testing.T) {
	w, d := rollingBack(t, 5, starling.Hooks{Pre: []string{"migrate"}})
	w.fail(d.ID)
	w.wantSkipAdvice(d.ID, false)
}
