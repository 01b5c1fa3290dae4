package worker

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestALookAtARepository(t *testing.T) {
	repo := newRepo(t)
	first := repo.commit("f", "1")
	repo.git("tag", "-a", "-m", "old", "v1.9")
	repo.git("checkout", "--quiet", "-b", "fix/side")
	side := repo.commit("f", "side")
	repo.git("checkout", "--quiet", "main")
	repo.git("commit", "--quiet", "--allow-empty", "-m", "Größe\x1b\u202e <b>"+strings.Repeat("long ", 4000))
	repo.git("tag", "v1.10")
	r := newRig(t, SandboxOff)
	r.open(t)
	look := func(q rpc.Look) (starling.Repository, error) {
		q.Git = repo.dir
		found, err := r.worker.look(t.Context(), &q)
		return found.Plain(), err
	}
	nowhere := strings.Repeat("1", 40)
	if got, err := look(rpc.Look{SHAs: []string{side, nowhere}}); err != nil || len(got.Commits) != 1 || got.Commits[0].SHA != side || got.Commits[0].Author != "t" {
		t.Errorf("commits that were never fetched: %+v, %v", got, err)
	}
	got, err := look(rpc.Look{})
	if err != nil || got.Ref != "refs/heads/main" || !slices.Equal(got.Branches, []string{"fix/side", "main"}) || !slices.Equal(got.Tags, []string{"v1.10", "v1.9"}) || len(got.Commits) != 2 {
		t.Fatalf("the default branch: %+v, %v", got, err)
	}
	if s := got.Commits[0].Subject; !strings.HasPrefix(s, "Größe <b>long") || len(s) > starling.MaxCommitBytes {
		t.Errorf("subject %q", s)
	}
	for ref, want := range map[string]string{"fix/side": side, "refs/tags/v1.9": first, side[:8]: side, "main": repo.commit("f", "pushed since")} {
		if got, err := look(rpc.Look{Ref: ref}); err != nil || got.Commits[0].SHA != want {
			t.Errorf("%s: %+v, %v", ref, got, err)
		}
	}
	for want, q := range map[string]rpc.Look{"no branch or tag named mian": {Ref: "mian"}, "was it pushed": {SHAs: []string{nowhere}}, "--all": {SHAs: []string{"--all"}}} {
		if _, err := look(q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	r.worker.cfg.AllowFileRepos = false
	if got, err := look(rpc.Look{}); err == nil {
		t.Errorf("a repository that no build may read: %+v", got)
	}
}
