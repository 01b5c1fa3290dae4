package worker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestADiffListsWhatOnlyOneCommitContains(t *testing.T) {
	repo := newRepo(t)
	commit := func(subject string) string {
		repo.git("commit", "--quiet", "--allow-empty", "-m", subject)
		return strings.TrimSpace(repo.git("rev-parse", "HEAD"))
	}
	first := commit("first")
	bad := commit("bad")
	repo.git("checkout", "--quiet", "-b", "hotfix", first)
	fix := commit("fix")
	repo.git("checkout", "--quiet", "main")
	repo.git("merge", "--quiet", "--no-ff", "-m", "merge", "hotfix")
	merged := commit("next")
	repo.git("tag", "--annotate", "--message", "second", "v2")

	var stream strings.Builder
	for i := range starling.MaxDiffCommits + 5 {
		stream.WriteString("commit refs/heads/long\ncommitter t <t@example.com> 1700000000 +0000\ndata 4\nmore\n")
		if i == 0 {
			fmt.Fprintf(&stream, "from %s\n", first)
		}
	}
	repo.feed(stream.String(), "fast-import", "--quiet")
	long := strings.TrimSpace(repo.git("rev-parse", "long"))

	r := newRig(t, SandboxOff)
	r.open(t)
	diff := func(from, to string) (*starling.CommitDiff, error) {
		return r.worker.diffCommits(t.Context(), &rpc.Look{Git: repo.dir, SHAs: []string{from}, Ref: to})
	}
	subjects := func(all []starling.Commit) (out []string) {
		for _, c := range all {
			out = append(out, c.Subject)
		}
		slices.Sort(out)
		return out
	}
	for name, c := range map[string]struct{ from, to, want string }{
		"forwards":        {first, fix, "[fix] []"},
		"backwards":       {bad, first, "[] [bad]"},
		"across branches": {bad, fix, "[fix] [bad]"},
		"to a branch":     {bad, "hotfix", "[fix] [bad]"},
		"to a tag":        {bad, "v2", "[fix merge next] []"},
		"to itself":       {bad, bad, "[] []"},
		"across a merge":  {bad, merged, "[fix merge next] []"},
	} {
		d, err := diff(c.from, c.to)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := fmt.Sprint(subjects(d.Commits), subjects(d.Removed)); got != c.want || d.Omitted+d.RemovedOmitted != 0 {
			t.Errorf("%s: %s, want %s: %+v", name, got, c.want, d)
		}
	}
	if d, err := diff(long, bad); err != nil || len(d.Commits) != 1 || len(d.Removed) != starling.MaxDiffCommits || d.RemovedOmitted != 5 {
		t.Errorf("beyond the bound: %v", err)
	}
	for _, from := range []string{strings.Repeat("1", 40), "--all"} {
		if d, err := diff(from, bad); err == nil {
			t.Errorf("from %s: %+v", from, d)
		}
	}
}
