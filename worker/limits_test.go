package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A build for several architectures removes and recreates its workspace while the guard runs.
func TestDiskGuardWhileTheWorkspaceIsMissing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "job")
	noError(t, os.Mkdir(dir, 0o700))
	guard := &diskGuard{dirs: []string{dir}, limitBytes: 1 << 20}
	watch := func() error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		guard.makeRoom = func() { // precedes each check
			noError(t, removeTree(dir))
			cancel()
		}
		return guard.watch(ctx)
	}
	noError(t, watch(), guard.check())

	guard.minFree = 1 << 60
	err := watch()
	if _, low := errors.AsType[*diskLowError](err); !low {
		t.Errorf("with a full disk: got %v, want a diskLowError", err)
	}
}
