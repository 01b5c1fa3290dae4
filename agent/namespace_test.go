package agent

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

// inPrivateMounts runs the calling test again in a mount namespace of its own, and reports whether this is that run.
func inPrivateMounts(t *testing.T) bool {
	t.Helper()
	const variable = "STARLING_TEST_PRIVATE_MOUNTS"
	if os.Getenv(variable) == t.Name() {
		return true
	}
	t.Parallel()
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=5m")
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), variable+"="+t.Name(), testapp.HelperVariable+"="+testapp.Helper(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS} // Go also makes all mounts private
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.Process == nil:
		t.Skipf("a mount namespace needs root: %v", err)
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	}
	return false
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
