package agent

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// inPrivateMounts runs the calling test again in a mount namespace of its own, and reports whether this is that run.
func inPrivateMounts(t *testing.T) bool {
	t.Helper()
	return testenv.InNamespaces(t, unix.CLONE_NEWNS, testapp.HelperVariable+"="+testapp.Helper(t))
}

// mount mounts a file system until the test ends. Call it only where inPrivateMounts is true.
func mount(t *testing.T, kind, target, options string) {
	t.Helper()
	if err := unix.Mount(kind, target, kind, 0, options); err != nil {
		t.Skipf("cannot mount %s on %s: %v", kind, target, err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(target, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}
