package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoosenTimers(t *testing.T) {
	c := &Config{settings: &settings{}}
	if err := c.LoosenTimers(); errors.Is(err, os.ErrPermission) {
		t.Skip("needs root")
	} else if err != nil {
		t.Fatal(err)
	}
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		b, err := os.ReadFile(filepath.Join("/proc", thread.Name(), "timerslack_ns"))
		if errors.Is(err, os.ErrNotExist) {
			continue // it has ended
		}
		if got := strings.TrimSpace(string(b)); err != nil || got != timerSlackNS {
			t.Errorf("a thread's slack is %s ns, %v", got, err)
		}
	}
}
