package native

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestADependencyThatPanicsAtStartIsNamed(t *testing.T) {
	testenv.Integration(t)
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":     {Data: []byte("module a\nrequire b.test/old v1.0.0\nreplace b.test/old => ./old")},
		"a.go":       {Data: []byte(`package main; import _ "b.test/old"; func main() {}`)},
		"old/go.mod": {Data: []byte("module b.test/old")},
		"old/b.go":   {Data: []byte("package old; func init() { panic(1) }")},
	}); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "-C", dir, "run", "-trimpath", ".").CombinedOutput()
	if advice := dependencyAdvice(errors.New(string(out))); err == nil || !strings.Contains(advice, "go get -u b.test/old") {
		t.Errorf("%q after %v: %s", advice, err, out)
	}
}

func TestOnlyConflictsSuggestRunningAlone(t *testing.T) {
	if mayConflict(proc.MemoryError{Err: errors.New("signal: killed")}) {
		t.Error("each release has its own memory limit")
	}
	for output, want := range map[string]bool{
		"": true, "database is locked": true, "A server is already running": true, "TypeError: block is not a function": false, "index.html does not exist": false,
		"NameError\n[INFO] Worker exiting (pid: 6203)": false, "running as pid 12": true, "check tmp/server.pid": true,
	} {
		if mayConflict(&applog.FailureError{Failure: starling.Failure{Summary: "exit status 1", Output: output}}) != want {
			t.Errorf("%q: want %t", output, want)
		}
	}
}
