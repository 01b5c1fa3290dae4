package worker

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Git's trace lists the arguments of every process that git starts.
func TestCredentialsAreInNoArgumentOrFile(t *testing.T) {
	lib, repo := newRepo(t), newRepo(t)
	lib.commit("lib.txt", "library")
	moved := filepath.Join(filepath.Dir(repo.dir), "lib")
	if err := os.Rename(lib.dir, moved); err != nil {
		t.Fatal(err)
	}
	lib.dir = moved
	repo.addSubmodule("out/lib", "../lib", lib)
	sha := repo.commit("out/f", "x")
	if _, err := exec.LookPath("git-lfs"); err == nil {
		sha = repo.commit(".gitattributes", lfsAttributes, "out/model.bin", pointerTo("large"))
	}
	host := strings.TrimPrefix(lfsServer(t, repo, "large").URL, "https://")
	trace, store := filepath.Join(t.TempDir(), "trace"), filepath.Join(t.TempDir(), "store")
	asUser(t, fmt.Sprintf("[trace2]\nnormalTarget = %s\n[credential]\nhelper = store --file %s\n", trace, store)+
		fmt.Sprintf("[url \"https://deploy:hunter2@%s/\"]\ninsteadOf = https://%[1]s/alias/\n", host))

	build(t, SandboxOff, jobFor("https://deploy:hunter2@"+host+"/repo", sha, "true")).mustComplete(t)
	build(t, SandboxOff, jobFor("https://"+host+"/alias/repo", sha, "true")).mustComplete(t)
	build(t, SandboxOff, jobFor("https://hunter2@"+host+"/repo", sha, "true")).mustFail(t, "refused")
	text, err := os.ReadFile(trace)
	if err != nil || !strings.Contains(string(text), "remote-https") {
		t.Fatalf("git left no trace: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, "hunter2") {
			t.Errorf("the password is in an argument: %s", line)
		}
	}
	if stored, _ := os.ReadFile(store); len(stored) > 0 {
		t.Errorf("the worker's helper stored %q", stored)
	}

	// A user name alone still selects the worker's password.
	if err := os.WriteFile(store, []byte("https://other:wrong@"+host+"\nhttps://deploy:hunter2@"+host+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	build(t, SandboxOff, jobFor("https://deploy@"+host+"/repo", sha, "true")).mustComplete(t)
}
