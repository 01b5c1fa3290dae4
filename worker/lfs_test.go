package worker

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func pointerTo(data string) string {
	return fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%x\nsize %d\n", sha256.Sum256([]byte(data)), len(data))
}

func needLFS(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("git-lfs"); err != nil {
		t.Skip("git-lfs is not installed here: apt-get install git-lfs")
	}
}

const lfsAttributes = "[attr]large filter=lfs diff=lfs merge=lfs -text\n*.bin large\n"

// TestPointersWithoutGitLFS has a worker without git-lfs.
func TestPointersWithoutGitLFS(t *testing.T) {
	bin := t.TempDir()
	for _, program := range []string{"git", "sh", "true", "mkdir", "cp", "cat", "ssh"} {
		path, err := exec.LookPath(program)
		if err != nil {
			continue
		}
		if err := os.Symlink(path, filepath.Join(bin, program)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin)
	repo := newRepo(t)
	plain := repo.commit("model.bin", pointerTo("large"))
	sha := repo.commit(".gitattributes", lfsAttributes, "sub/other.bin", pointerTo("other"), "text.bin", "committed as it is")

	build(t, SandboxOff, jobFor(repo.dir, sha, "true")).
		mustFail(t, "2 files are in Git LFS (model.bin, sub/other.bin), but git-lfs is not installed on this worker: install it")
	job := jobFor(repo.dir, sha, "mkdir out; cp model.bin out")
	job.App.Build.Env = map[string]string{"GIT_LFS_SKIP_SMUDGE": "1"}
	r := build(t, SandboxOff, job)
	if got := r.blobs.files(t, r.mustComplete(t).Artifact.Digest)["model.bin"]; got != pointerTo("large") {
		t.Errorf("got %q", got)
	}
	if log := r.leader.logText(); !strings.Contains(log, "left as Git LFS pointers") {
		t.Error(log)
	}
	// Without the attribute it is a text like any other.
	r = build(t, SandboxOff, jobFor(repo.dir, plain, "mkdir out; cp model.bin out"))
	r.mustComplete(t)
}

// lfsServer is a git host with Git LFS, behind a name and password
// (github.com/git-lfs/git-lfs/blob/main/docs/api/batch.md).
func lfsServer(t *testing.T, repo *repo, files ...string) *httptest.Server {
	t.Helper()
	execPath, err := exec.Command("git", "--exec-path").Output()
	if err != nil {
		t.Fatal(err)
	}
	backend := filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend")
	if _, err := os.Stat(backend); err != nil {
		t.Skip("git-http-backend is not installed here")
	}
	byOID := map[string]string{}
	for _, f := range files {
		byOID[fmt.Sprintf("%x", sha256.Sum256([]byte(f)))] = f
	}
	git := &cgi.Handler{Path: backend, Env: []string{"GIT_PROJECT_ROOT=" + filepath.Dir(repo.dir), "GIT_HTTP_EXPORT_ALL=1"}}
	var srv *httptest.Server
	srv = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if oid, ok := strings.CutPrefix(r.URL.Path, "/files/"); ok {
			fmt.Fprint(w, byOID[oid])
			return
		}
		if name, password, ok := r.BasicAuth(); !ok || name != "deploy" || password != "hunter2" {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			http.Error(w, "who are you", http.StatusUnauthorized)
			return
		}
		if !strings.HasSuffix(r.URL.Path, "/info/lfs/objects/batch") {
			git.ServeHTTP(w, r)
			return
		}
		type object map[string]any
		var ask struct{ Objects []object }
		if err := json.NewDecoder(r.Body).Decode(&ask); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for _, o := range ask.Objects {
			if _, ok := byOID[o["oid"].(string)]; ok {
				o["actions"] = object{"download": object{"href": fmt.Sprintf("%s/files/%s", srv.URL, o["oid"])}}
			} else {
				o["error"] = object{"code": 404, "message": "Object does not exist"}
			}
		}
		w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
		_ = json.NewEncoder(w).Encode(object{"transfer": "basic", "objects": ask.Objects})
	}))
	t.Cleanup(srv.Close)
	trustServer(t, srv)
	return srv
}

func TestFilesOfGitLFS(t *testing.T) {
	needLFS(t)
	large := strings.Repeat("large", 1000)
	repo := newRepo(t)
	repo.commit(".gitattributes", lfsAttributes, "out/model.bin", pointerTo(large), "out/text.bin", "committed as it is")
	repo.git("tag", "-a", "v1", "-m", "v1")
	sha := repo.git("rev-parse", "HEAD")
	srv := lfsServer(t, repo, large)
	host := strings.TrimPrefix(srv.URL, "https://")
	modes(t, func(t *testing.T, mode SandboxMode) {
		job := jobFor("https://deploy:hunter2@"+host+"/repo", sha, `set -ex; test "$(git describe --dirty)" = v1; if grep -r hunter[2] . ; then exit 1; fi`)
		r := build(t, mode, job)
		files := r.blobs.files(t, r.mustComplete(t).Artifact.Digest)
		if files["model.bin"] != large || files["text.bin"] != "committed as it is" {
			t.Errorf("got %.100v", files)
		}
		if log := r.leader.logText(); strings.Contains(log, "hunter2") {
			t.Errorf("the log tells a secret:\n%s", log)
		}
	})
	r := newRig(t, SandboxOff)
	for range 2 { // what was fetched before has rotted on disk the second time
		dir, err := checkoutOf(t, r, "https://deploy:hunter2@"+host+"/repo", sha)
		if err != nil || content(t, dir, "out/model.bin") != large {
			t.Fatalf("not what was committed: %v", err)
		}
		stored, err := filepath.Glob(filepath.Join(r.cfg.DataDir, "mirrors", "*", lfsDir, "objects", "*", "*", "*"))
		if err != nil || len(stored) != 1 {
			t.Fatalf("stored: %v, %v", stored, err)
		}
		if err := errors.Join(os.Chmod(stored[0], 0o600), os.WriteFile(stored[0], []byte(strings.ToUpper(large)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	lacking := repo.commit("out/lost.bin", pointerTo("lost"))
	failed := build(t, SandboxOff, jobFor("https://deploy:hunter2@"+host+"/repo", lacking, "true")).mustFail(t, "out/lost.bin")
	if strings.Contains(failed.Reason, "hunter2") {
		t.Errorf("the reason tells a secret: %s", failed.Reason)
	}
	t.Log(failed.Reason)
	excluded := repo.commit(".lfsconfig", "[lfs]\n\tfetchexclude = out/lost.bin\n")
	r = build(t, SandboxOff, jobFor("https://deploy:hunter2@"+host+"/repo", excluded, "true"))
	if files := r.blobs.files(t, r.mustComplete(t).Artifact.Digest); files["lost.bin"] != pointerTo("lost") || files["model.bin"] != large {
		t.Errorf("got %.300v", files)
	}
	elsewhere := repo.commit(".lfsconfig", "[lfs]\n\turl = http://127.0.0.1:1/other\n")
	build(t, SandboxOff, jobFor("https://deploy:hunter2@"+host+"/repo", elsewhere, "true")).mustFail(t, ".lfsconfig: lfs.url")
}
