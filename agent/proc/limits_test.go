package proc

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLimitsOfCgroups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := limitCgroup(dir, starling.Limits{MemoryMB: 512, CPU: 1.5}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"memory.max": "536870912", "memory.swap.max": "0", "memory.oom.group": "1", "cpu.max": "150000 100000"} {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(b) != want {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	for text, want := range map[string]bool{"oom 2\noom_kill 0\noom_group_kill 0\n": false, "oom 2\noom_kill 12\n": true, "oom_group_kill 1\n": false} {
		if killedRE.MatchString(text) != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}

// A keeper's scope outlives restarts of its release, so only new kills count.
func TestOnlyNewKillsInAScopeCount(t *testing.T) {
	t.Parallel()
	events := "oom 12\noom_kill 12\n"
	killed := newKillsIn(func() string { return events })
	if killed() {
		t.Error("an earlier kill counts")
	}
	if events = "oom 13\noom_kill 13\n"; !killed() {
		t.Error("a new kill does not count")
	}
}
