package worker

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

func TestPlannedCommitsOfAWorkerThatHasBuiltNeither(t *testing.T) {
	repo := newRepo(t)
	first := repo.commit("f", "1")
	repo.git("checkout", "--quiet", "-b", "stale")
	repo.commit("f", "side")
	repo.git("checkout", "--quiet", "main")
	repo.commit("f", "2")
	running := repo.commit("f", "3")
	r := newRig(t, SandboxOff)
	r.open(t)
	for ref, want := range map[string][2]int{"stale": {1, 2}, first: {0, 2}, running: {0, 0}} {
		l, err := r.worker.plannedCommits(t.Context(), &rpc.Look{Git: repo.dir, Ref: ref, Replaces: running})
		if err != nil || l.Problem != "" || [2]int{len(l.Commits), l.Removed} != want {
			t.Errorf("%s: %+v, %v; want added and removed %v", ref, l, err, want)
		}
	}
	for _, replaces := range []string{"--all", strings.Repeat("1", 40)} {
		if l, err := r.worker.plannedCommits(t.Context(), &rpc.Look{Git: repo.dir, Ref: first, Replaces: replaces}); err == nil {
			t.Errorf("%s: %+v", replaces, l)
		}
	}
}
