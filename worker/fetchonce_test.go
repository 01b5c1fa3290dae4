package worker

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// A new commit comes with the tags. For a known commit, only the tags are fetched.
func TestEachBuildFetchesOnce(t *testing.T) {
	program, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	bin, source := t.TempDir(), newRepo(t)
	calls := filepath.Join(bin, "calls")
	script := fmt.Sprintf("#!/bin/sh\necho \"$2\" >>'%s'\nexec '%s' \"$@\"\n", calls, program)
	if err := os.WriteFile(filepath.Join(bin, "git"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	earlier, sha := source.commit("f", "1"), source.commit("f", "2")
	r := newRig(t, SandboxOff)
	for builds := 1; builds <= 2; builds++ {
		job := jobFor(source.dir, sha, "mkdir out; cp f out")
		job.Built = []rpc.EarlierBuild{{SHA: earlier}}
		r.leader = newTestLeader(job)
		r.cfg.Leader = r.leader
		r.open(t)
		stop := r.start(t)
		r.wait(t)
		stop()
		r.mustComplete(t)
		if got, err := os.ReadFile(calls); err != nil || strings.Count(string(got), "fetch\n") != builds {
			t.Fatalf("after %d builds: %q, %v", builds, got, err)
		}
	}
}
