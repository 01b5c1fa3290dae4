package testenv

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// InNamespaces runs the calling test again in new namespaces, given as CLONE_NEW flags, and reports whether this is that run.
// The first run takes its result, in parallel with other tests. Go makes the mounts of a new mount namespace private.
func InNamespaces(t *testing.T, flags uintptr, env ...string) bool {
	t.Helper()
	const variable = "STARLING_TEST_IN_NAMESPACES"
	if os.Getenv(variable) == t.Name() {
		return true
	}
	t.Parallel()
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=5m")
	cmd.Args[0], cmd.Env = os.Args[0], slices.Concat(os.Environ(), env, []string{variable + "=" + t.Name()})
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: flags}
	switch out, err := cmd.CombinedOutput(); {
	case cmd.Process == nil:
		t.Skipf("namespaces need root: %v", err)
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	}
	return false
}
