package testapp

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// HelperVariable names a prebuilt agent/testdata/helper.
const HelperVariable = "STARLING_TEST_AGENT_HELPER"

var helper struct {
	sync.Mutex
	built bool
}

// Helper returns the path of agent/testdata/helper. Unless HelperVariable is set, the first call builds it into bin/test.
func Helper(t testing.TB) string {
	t.Helper()
	testenv.Integration(t)
	if path := os.Getenv(HelperVariable); path != "" {
		return path
	}
	root := testenv.Root(t)
	path := filepath.Join(root, "bin", "test", "agent-helper")
	helper.Lock()
	defer helper.Unlock()
	if !helper.built {
		build := exec.Command("go", "build", "-buildvcs=false", "-race=false", "-ldflags=-s -w", "-o", path, "./agent/testdata/helper")
		build.Dir = root
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, out)
		}
		helper.built = true
	}
	return path
}
