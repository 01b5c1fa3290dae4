package update

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
)

func TestGitTimeCountsOverlapsOnce(t *testing.T) {
	const log = "5 1 9 9\n12 1 0.5 0.5\n11 3 1 0\nTerminated\n13 2 1 0\n19 5 1 0\n21 1 9 9\n"
	if wall, cpu := gitTime(log, time.Unix(10, 0), time.Unix(20, 0)); wall != 5 || cpu != 4 {
		t.Errorf("got %v s and %v CPU s, want 5 and 4", wall, cpu)
	}
}

func TestGitWrapperLogsAndPassesFailuresOn(t *testing.T) {
	dir := t.TempDir()
	if err := installGitWrapper(dir); err != nil {
		t.Fatal(err)
	}
	_, err := rig.Output(exec.CommandContext(t.Context(), filepath.Join(dir, "git"), "--no-such-flag"))
	if err == nil || !strings.Contains(err.Error(), "--no-such-flag") {
		t.Errorf("got %v, want git's error", err)
	}
	if log, err := os.ReadFile(filepath.Join(dir, "git.log")); err != nil || len(strings.Fields(string(log))) != 4 {
		t.Errorf("the log is %q, %v; want four numbers", log, err)
	}
}
