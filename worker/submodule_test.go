package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// addSubmodule adds another repository at path, by the URL that is to stand in .gitmodules.
func (r *repo) addSubmodule(path, url string, from *repo) {
	r.t.Helper()
	r.git("-c", "protocol.file.allow=always", "submodule", "--quiet", "add", from.dir, path)
	r.git("config", "--file", ".gitmodules", "submodule."+path+".url", url)
	r.git("add", ".gitmodules")
}

// TestSubmodules has one inside another, by a relative URL, and a build that asks git to
// bring them itself.
func TestSubmodules(t *testing.T) {
	modes(t, func(t *testing.T, mode SandboxMode) {
		inner, lib, app := newRepo(t), newRepo(t), newRepo(t)
		inner.commit("deep.txt", "deep")
		if err := os.Rename(inner.dir, filepath.Join(filepath.Dir(lib.dir), "inner")); err != nil {
			t.Fatal(err)
		}
		inner.dir = filepath.Join(filepath.Dir(lib.dir), "inner")
		lib.addSubmodule("vendor/inner", "../inner", inner)
		lib.commit("lib.txt", "library")
		lib.git("tag", "-a", "lib-1", "-m", "lib-1")
		app.addSubmodule("out/lib", lib.dir, lib)
		sha := app.commit("f", "x")
		job := jobFor(app.dir, sha, `set -ex
			test "$(git submodule status)" = " $(git -C out/lib rev-parse HEAD) out/lib (lib-1)"
			git submodule update --init --recursive
			test "$(git -C out/lib describe)" = lib-1
			test -z "$(git status --porcelain)"`)
		r := build(t, mode, job)
		files := r.blobs.files(t, r.mustComplete(t).Artifact.Digest)
		if files["lib/lib.txt"] != "library" || files["lib/vendor/inner/deep.txt"] != "deep" {
			t.Errorf("got %v", files)
		}
		for name := range files {
			if strings.HasSuffix(name, ".git") || strings.Contains(name, ".git/") {
				t.Errorf("the artifact holds %s", name)
			}
		}
	})
}

func TestSubmodulesThatCannotBeFetched(t *testing.T) {
	lib := newRepo(t)
	lib.commit("f", "library")
	for name, c := range map[string]struct {
		change func(app *repo)
		env    string
		want   string // in the reason; empty: it is built
	}{
		"gone":           {func(app *repo) { app.addSubmodule("lib", lib.dir+"-gone", lib) }, "", "submodule lib: cannot fetch from repository"},
		"another commit": {func(app *repo) { app.addSubmodule("lib", app.dir, lib) }, "", "submodule lib: commit "},
		"no URL": {func(app *repo) {
			app.git("update-index", "--add", "--cacheinfo", "160000,"+lib.git("rev-parse", "HEAD")+",lib")
		}, "", ".gitmodules has no URL for it"},
		"a command":  {func(app *repo) { app.addSubmodule("lib", "ext::sh -c 'touch /tmp/x'", lib) }, "", "submodule lib: "},
		"not wanted": {func(app *repo) { app.addSubmodule("lib", lib.dir+"-gone", lib) }, "none", ""},
		"update none": {func(app *repo) {
			app.addSubmodule("lib", lib.dir+"-gone", lib)
			app.git("config", "--file", ".gitmodules", "submodule.lib.update", "none")
			app.git("add", ".gitmodules")
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			app := newRepo(t)
			app.commit("f", "x")
			c.change(app)
			app.git("commit", "--quiet", "--allow-empty", "--message=c")
			job := jobFor(app.dir, app.git("rev-parse", "HEAD"), "mkdir out; ls -A lib >out/list; cp f out")
			if c.env != "" {
				job.App.Build.Env = map[string]string{"GIT_SUBMODULE_STRATEGY": c.env}
			}
			r := build(t, SandboxOff, job)
			if c.want != "" {
				r.mustFail(t, c.want)
				return
			}
			files := r.blobs.files(t, r.mustComplete(t).Artifact.Digest)
			if files["list"] != "" || !strings.Contains(r.leader.logText(), "empty") {
				t.Errorf("got %v\n%s", files, r.leader.logText())
			}
		})
	}
}

func TestURLsOfSubmodules(t *testing.T) {
	for _, c := range []struct{ parent, written, want string }{
		{"https://git.example/team/app.git", "../lib.git", "https://git.example/team/lib.git"},
		{"https://git.example/team/app.git/", "../../other/lib", "https://git.example/other/lib"},
		{"https://u:secret@git.example/team/app", "./lib", "https://u:secret@git.example/team/app/lib"},
		{"git@git.example:team/app.git", "../lib.git", "git@git.example:team/lib.git"},
		{"git@git.example:app.git", "../lib.git", "git@git.example:lib.git"},
		{"ssh://git@git.example:22/team/app", "../lib", "ssh://git@git.example:22/team/lib"},
		// The same host is asked by the way that is known to work, others as it is written.
		{"https://u:secret@git.example/a", "https://git.example/b", "https://u:secret@git.example/b https://git.example/b"},
		{"git@git.example:a", "https://git.example/team/b.git", "git@git.example:team/b.git https://git.example/team/b.git"},
		{"https://u:secret@git.example/a", "git@GIT.example:team/b", "https://u:secret@git.example/team/b git@GIT.example:team/b"},
		{"https://git.example/a", "http://git.example/b", "https://git.example/b"},
		{"https://u:secret@git.example/a", "https://git.example:8443/b", "https://git.example:8443/b"},
		{"https://u:secret@git.example/a", "https://evil.example/b", "https://evil.example/b"},
		{"https://u:secret@git.example/a", "https://git.example.evil.example/b", "https://git.example.evil.example/b"},
		{"https://git.example/a", "http://other.example/b", "!"},
		{"https://git.example/a", "/srv/git/b", "!"},
		{"https://git.example/a", "--upload-pack=x", "!"},
	} {
		got, err := (&checkout{mirrors: &mirrors{git: &git{}}}).urlsOf(c.parent, c.written)
		if s := strings.Join(got, " "); s != c.want && (c.want != "!" || err == nil) {
			t.Errorf("%s in %s: %s, %v", c.written, c.parent, s, err)
		}
	}
	if s := fmt.Sprint(listed(strings.Split("a b c d e f g h i j k l", " "))); !strings.HasSuffix(s, "e and 7 more") {
		t.Error(s)
	}
}
