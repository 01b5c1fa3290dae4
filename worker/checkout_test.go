package worker

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// TestBuildsAskGit has what public Makefiles do. The folder of another app's repository is
// not there, the objects cannot be changed, and no .git gets into the artifact.
func TestBuildsAskGit(t *testing.T) {
	modes(t, func(t *testing.T, mode SandboxMode) {
		repo := newRepo(t)
		repo.commit("f", "1", "g", "1")
		repo.git("tag", "-a", "v1.2", "-m", "v1.2")
		second := repo.commit("f", "2")
		third := repo.commit("g", "2")
		script := `set -ex
			git describe --tags --always --dirty
			test "$(git describe --tags --dirty)" = v1.2-2-g` + third[:7] + `
			test "$(git rev-parse HEAD)" = ` + third + `
			test "$(git log -n 1 --pretty=format:%H -- f)" = ` + second + `
			test "$STARLING_SHA" = ` + third + `
			test -z "$(git status --porcelain)"
			git config --get remote.origin.url
			git add . && git -c user.name=b -c user.email=b@b commit -q --allow-empty -m own
			cp -r . /tmp/copy-$$ 2>/dev/null || cp -r . "$TMPDIR/copy"
			mkdir -p deep && cp -r .git deep/.git`
		if mode == SandboxRequire {
			script += "\nif touch /git-objects/x; then exit 9; fi"
		}
		job := jobFor(repo.dir, third, script)
		job.App.Build.Output = "."
		r := build(t, mode, job)
		done := r.mustComplete(t)
		for name := range r.blobs.files(t, done.Artifact.Digest) {
			if strings.Contains(name, ".git") {
				t.Errorf("the artifact holds %s", name)
			}
		}
		m := r.blobs.manifest(t, done.Artifact.Digest)
		if m.Time != 1_700_000_000 {
			t.Errorf("the files are of %s", time.Unix(m.Time, 0))
		}
		if done.Artifact.SHA != third {
			t.Errorf("the commit is %s", done.Artifact.SHA)
		}
	})
}

func TestPublicURL(t *testing.T) {
	for in, want := range map[string]string{
		"https://deploy:hunter2@git.example/r.git?token=x": "https://git.example/r.git",
		"ssh://git:hunter2@git.example/r.git":              "ssh://git@git.example/r.git",
		"git@git.example:r.git":                            "git@git.example:r.git",
		"/srv/r":                                           "/srv/r",
	} {
		if got := publicURL(in); got != want {
			t.Errorf("%s gives %s", in, got)
		}
	}
}

func TestAnnotatedTagsID(t *testing.T) {
	repo := newRepo(t)
	sha := repo.commit("f", "x")
	repo.git("tag", "-a", "r1", "-m", "r1")
	tag := repo.git("rev-parse", "r1")
	job := jobFor(repo.dir, tag, "mkdir out; cp f out; echo built $STARLING_SHA")
	r := build(t, SandboxOff, job)
	done := r.mustComplete(t)
	if done.Artifact.SHA != sha || done.Artifact.BuildKey != job.App.BuildKey(sha) {
		t.Errorf("the artifact is of %s", done.Artifact.SHA)
	}
	if log := r.leader.logText(); !strings.Contains(log, "tag "+tag+" is at "+sha) || !strings.Contains(log, "built "+sha) {
		t.Error(log)
	}
}

// TestCommitThatComesLater is pushed while the build looks for it.
func TestCommitThatComesLater(t *testing.T) {
	t.Parallel()
	repo := newRepo(t)
	repo.commit("f", "old")
	ahead := newRepo(t)
	sha := ahead.commit("f", "new")
	r := newRig(t, SandboxOff)
	r.worker.mirrors.patience = time.Minute
	c := newCheckout(t, r, source{repo: repo.dir, id: sha})
	done := make(chan error, 1)
	go func() {
		_, err := c.run(t.Context())
		done <- err
	}()
	testenv.Until(t, time.Minute, "the build says that it waits", func() bool {
		text, _, _ := c.out.from(0, 1<<20)
		return strings.Contains(string(text), "commit "+sha+" is not in "+repo.dir+" yet: trying again in ")
	})
	repo.git("fetch", "--quiet", ahead.dir, "main:main2")
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got := content(t, c.ws.src(), "f"); got != "new" {
		t.Errorf("got %q", got)
	}
}

func TestRefs(t *testing.T) {
	repo := newRepo(t)
	first := repo.commit("f", "1")
	repo.git("tag", "light")
	repo.git("tag", "-a", "v1", "-m", "v1")
	repo.git("branch", "feature/x")
	repo.git("branch", "both")
	second := repo.commit("f", "2")
	repo.git("tag", "both")
	r := newRig(t, SandboxOff)
	for ref, want := range map[string]string{
		"main": second, "HEAD": second, "refs/heads/main": second, "heads/main": second,
		"light": first, "v1": first, "refs/tags/v1": first, "tags/v1": first, "feature/x": first,
		"both": second, "refs/heads/both": first,
		first[:9]: first, second: second, repo.git("rev-parse", "v1"): first, repo.git("rev-parse", "v1")[:8]: first,
	} {
		c := newCheckout(t, r, source{repo: repo.dir, ref: ref})
		got, err := c.run(t.Context())
		text := string(c.out.finish())
		if err != nil || got.id != want || !strings.Contains(text, ref+" is at "+want) {
			t.Errorf("%s: %s, %v\n%s", ref, got.id, err, text)
		}
		if ref == "both" && !strings.Contains(text, "both is both a tag and a branch") {
			t.Errorf("nothing is said of the branch: %s", text)
		}
	}
	for ref, want := range map[string]string{
		"mian": "has no branch or tag named mian", "abcdef": "no commit with that prefix",
		"main~1": "want a tag, a branch or a commit ID", "-u": "want a tag", "a..b": "want a tag", "": "want a tag", "*": "want a tag",
	} {
		if _, err := newCheckout(t, r, source{repo: repo.dir, ref: ref}).run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", ref, err)
		}
	}
}

// TestAmbiguousID looks for two commits whose ids begin alike before it writes them.
func TestAmbiguousID(t *testing.T) {
	repo := newRepo(t)
	tree := repo.git("mktree")
	seen := map[string]string{}
	for i := 0; ; i++ {
		text := fmt.Sprintf("tree %s\nauthor t <t@t> 1700000000 +0000\ncommitter t <t@t> 1700000000 +0000\n\n%d\n", tree, i)
		begin := fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "commit %d\x00%s", len(text), text)))[:4]
		other, again := seen[begin]
		if !again {
			seen[begin] = text
			continue
		}
		one, two := repo.feed(text, "hash-object", "-t", "commit", "-w", "--stdin"), repo.feed(other, "hash-object", "-t", "commit", "-w", "--stdin")
		repo.git("branch", "one", one)
		repo.git("branch", "two", two)
		_, err := newCheckout(t, newRig(t, SandboxOff), source{repo: repo.dir, ref: begin}).run(t.Context())
		if err == nil || !strings.Contains(err.Error(), "prefix of 2 commits") || !strings.Contains(err.Error(), one) || !strings.Contains(err.Error(), two) {
			t.Error(err)
		}
		return
	}
}

// TestSameFilesAreTheSameArtifact has a commit that changes nothing of what is deployed.
func TestSameFilesAreTheSameArtifact(t *testing.T) {
	repo := newRepo(t)
	first := repo.commit("f", "x")
	r := build(t, SandboxOff, jobFor(repo.dir, first, "mkdir out; cp f out"))
	before := r.mustComplete(t).Artifact.Digest

	readme := repo.commit("README", "x")
	job := jobFor(repo.dir, readme, "mkdir out; cp f out")
	job.App.Build.Env = map[string]string{"SOURCE_DATE_EPOCH": "1800000000"}
	job.Running = before
	again := newRig(t, SandboxOff, job)
	again.cfg.Artifacts, again.cfg.Verify = r.blobs, verifyTest
	again.open(t)
	stop := again.start(t)
	again.wait(t)
	stop()
	if got := again.mustComplete(t).Artifact.Digest; got != before {
		t.Errorf("the same files are another artifact")
	}
}

// TestLogNamesWhatIsLost has a build that gives a file the rights of its owner.
func TestLogNamesWhatIsLost(t *testing.T) {
	repo := newRepo(t)
	modes(t, func(t *testing.T, mode SandboxMode) {
		r := build(t, mode, jobFor(repo.dir, repo.commit("f", "x"), "mkdir out; cp f out/su; chmod u+s out/su"))
		r.mustComplete(t)
		if log := r.leader.logText(); !strings.Contains(log, "machines will receive the files without setuid, setgid and sticky bits: su\n") {
			t.Error(log)
		}
	})
}
