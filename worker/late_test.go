package worker

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TestPushesToldLate holds a commit against what its branch has, and what was told before.
func TestPushesToldLate(t *testing.T) {
	repo := newRepo(t)
	one := repo.commit("f", "1")
	two := repo.commit("f", "2")
	three := repo.commit("f", "3")
	repo.git("checkout", "--quiet", "-b", "side", one)
	aside := repo.commit("f", "aside") // forced away
	repo.git("checkout", "--quiet", "main")
	gone := strings.Repeat("9", 40)
	r := newRig(t, SandboxOff)
	r.worker.mirrors.patience = 50 * time.Millisecond

	for _, tc := range []struct {
		what, branch, id string
		told             []string
		newer            string
	}{
		{"the head", "main", three, []string{two, one}, ""},
		{"the head, by a revert", "main", three, []string{aside}, ""},
		{"an older one", "main", one, []string{three}, three},
		{"an older one, the newest not told first", "main", one, []string{two, three}, three},
		{"a newer one that is not the head any more", "main", two, []string{one}, ""},
		{"one that was forced away", "main", aside, []string{two}, two},
		{"after one that was forced away", "main", two, []string{aside}, ""},
		{"nothing that was told is there", "main", two, []string{gone}, ""},
		{"the default branch", "", one, []string{three}, three},
		{"no such branch", "none", one, []string{three}, ""},
		{"the first", "main", one, nil, ""},
	} {
		c := newCheckout(t, r, source{repo: repo.dir, id: tc.id})
		job := &rpc.Job{SHA: tc.id, Told: tc.told, App: starling.App{Source: starling.SourceSpec{Git: repo.dir, Branch: tc.branch}}}
		err := c.inTime(t.Context(), job)
		if late, ok := errors.AsType[*lateError](err); tc.newer == "" && err != nil || tc.newer != "" && (!ok || late.newer != tc.newer) {
			t.Errorf("%s: %v", tc.what, err)
		}
	}
}

// TestPushToldEarly has a push told before the git host's answers show its branch's new head:
// neither is the old head taken for a newer one, nor is the commit given up.
func TestPushToldEarly(t *testing.T) {
	t.Parallel()
	repo := newRepo(t)
	old := repo.commit("f", "old")
	ahead := newRepo(t)
	ahead.git("pull", "--quiet", repo.dir, "main")
	sha := ahead.commit("f", "new")
	r := newRig(t, SandboxOff)
	r.worker.mirrors.patience = 20 * time.Second
	c := newCheckout(t, r, source{repo: repo.dir, id: sha})
	done := make(chan error, 1)
	go func() {
		done <- c.inTime(t.Context(), &rpc.Job{SHA: sha, Told: []string{old}, App: starling.App{Source: starling.SourceSpec{Git: repo.dir, Branch: "main"}}})
	}()
	says := func(what string) {
		t.Helper()
		testenv.Until(t, time.Minute, what, func() bool {
			text, _, _ := c.out.from(0, 1<<20)
			return strings.Contains(string(text), what)
		})
	}
	says("commit " + sha + " is not in ")
	repo.git("fetch", "--quiet", ahead.dir, "main:pull/1")
	says("commit " + sha + " is not on refs/heads/main")
	repo.git("merge", "--quiet", "--ff-only", "pull/1")
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestLatePushIsReported(t *testing.T) {
	repo := newRepo(t)
	one := repo.commit("f", "1")
	two := repo.commit("f", "2")
	job := jobFor(repo.dir, one, "mkdir out")
	job.Told = []string{two}
	r := build(t, SandboxOff, job)
	failed := r.mustFail(t)
	if failed.Newer != two || !strings.Contains(failed.Reason, "has moved on") {
		t.Errorf("%+v", failed)
	}
}
