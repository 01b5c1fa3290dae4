package worker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProvenanceSaysWhetherTagsWereRead(t *testing.T) {
	untagged, tagged := newRepo(t), newRepo(t)
	untagged.commit("f", "1")
	tagged.commit("f", "1")
	tagged.git("tag", "--annotate", "--message=v1", "v1")
	tagged.git("tag", "shop/stable")
	for _, c := range []struct {
		repo   *repo
		script string
		reads  bool
	}{
		{tagged, "git rev-parse HEAD; git rev-parse --abbrev-ref HEAD; git log -1; git status; git diff HEAD; git rev-list --count HEAD", false},
		{tagged, "find . -name '*.c'", false},
		{tagged, "test $(git describe) = v1", true},
		{tagged, "git log -1 --format=%D", true},
		{tagged, "git log v1..HEAD", true},
		{tagged, "git rev-parse shop/stable", true},
		{untagged, "git describe --always", true},
		{untagged, "git for-each-ref refs/tags", true},
	} {
		job := jobFor(c.repo.dir, c.repo.git("rev-parse", "HEAD"), "set -e; mkdir out; touch out/f; "+c.script)
		if recorded := recordedTags(t, job); recorded.WereRead() != c.reads || (recorded.Versions != "") != c.reads {
			t.Errorf("%s: %+v", c.script, recorded)
		}
	}
}

func TestLookupOfAMissingTagCountsWithDefaults5(t *testing.T) {
	repo := newRepo(t)
	job := jobFor(repo.dir, repo.commit("a", "1"), "mkdir out; git rev-parse -q --verify refs/tags/v1 >out/version || true")
	job.App.Deploy.Defaults = starling.Defaults5
	if recorded := recordedTags(t, job); !recorded.WereRead() {
		t.Errorf("a later tag v1 would not cause a new build: %+v", recorded)
	}
}

// recordedTags builds a job, and returns what its provenance says of tags.
func recordedTags(t *testing.T, job *rpc.Job) (recorded buildinputs.Tags) {
	t.Helper()
	r := newRig(t, SandboxOff, job)
	r.cfg.Artifacts = r.blobs
	r.cfg.SignBuild = func(m []byte, b *artifact.Build) (envelope, attestation []byte, err error) {
		recorded = buildinputs.Tags{All: b.Tags, Versions: b.VersionTags}
		envelope, err = r.cfg.Sign(m)
		return envelope, nil, err
	}
	r.open(t)
	stop := r.start(t)
	r.wait(t)
	stop()
	r.mustComplete(t)
	return recorded
}

func TestDiskGuardDoesNotReadTags(t *testing.T) {
	for _, written := range []int{0, 2 << 20} {
		dir := t.TempDir()
		if err := makeGitDir(dir, "1234", "objects", "", nil); err != nil {
			t.Fatal(err)
		}
		watch, guard := watchTags(dir, nil), &diskGuard{dirs: []string{dir}, limitBytes: 1 << 20}
		guard.tags.Store(watch)
		if _, err := os.ReadFile(filepath.Join(dir, "packed-refs")); err != nil { // as git does to resolve HEAD
			t.Fatal(err)
		}
		if written > 0 {
			if err := os.WriteFile(filepath.Join(watch.dir, "big"), make([]byte, written), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if err := guard.check(); (err != nil) != (written > 0) {
			t.Errorf("%d bytes among the tags: %v", written, err)
		}
		if read, err := watch.end(false); read != (written > 0) || err != nil {
			t.Errorf("%d bytes among the tags: read %t, %v", written, read, err)
		}
	}
}

func TestOnlyAnEmptyPushIsARetry(t *testing.T) {
	repo := newRepo(t)
	failed := repo.commit("shop/page", "1")
	empty, unrelated := repo.commit(), repo.commit("blog/post", "1")
	for name, c := range map[string]struct {
		sha            string
		retry, skipped bool
	}{"empty": {empty, true, false}, "unrelated": {unrelated, true, true}, "empty, but no retry": {empty, false, true}} {
		job := jobFor(repo.dir, c.sha, "cp -r shop out")
		job.App.Source.Paths, job.Pin = &[]string{"shop"}, &rpc.Pin{Pushed: failed, RetryIfEmpty: c.retry}
		if r := build(t, SandboxOff, job); !c.skipped {
			r.mustComplete(t)
		} else if !r.mustFail(t).Unrelated {
			t.Errorf("%s: %s", name, r.leader.failed.Reason)
		}
	}
}

func TestTagsFollowWhatAnIgnoreFileKeepsOfGit(t *testing.T) {
	for kept, want := range map[string]bool{"refs/tags": true, "objects": false} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, kept), 0o700); err != nil {
			t.Fatal(err)
		}
		watch := watchTags(dir, []buildinputs.Tag{{Name: "refs/tags/v1", Object: "ab"}})
		_, err := os.Stat(filepath.Join(dir, "refs/tags/v1"))
		if read, _ := watch.end(true); (err == nil) != want || read != want { // without packed-refs, it assumes that they were read
			t.Errorf("with %s: %v, read: %t", kept, err, read)
		}
	}
}
