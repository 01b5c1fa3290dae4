package artifact

import (
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
)

func TestModesAreMendedWithoutRoot(t *testing.T) {
	if os.Geteuid() == 0 {
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
		cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{"PATH=/usr/bin:/bin"}, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	src := t.TempDir()
	for _, name := range []string{"a/b/f", "a/g", "h"} {
		write(t, src, name, []byte(name), 0o644)
	}
	for _, change := range []string{"chmod 644 a", "chmod 0 a/b/f a/b a", "echo >a/g; chmod 0 a/g h; chmod 555 a", "chmod 644 .", "mkdir extra; chmod 555 extra"} {
		t.Run(change, func(t *testing.T) {
			tree, dir, chunks := finished(t, src)
			must(t, exec.CommandContext(t.Context(), "sh", "-ec", `cd "$0"; `+change, dir).Run())
			damage, err := tree.Check(t.Context(), true)
			if must(t, err); damage != nil {
				must(t, tree.Mend(t.Context(), damage, "aside", from(tree, chunks, new(atomic.Int64))))
			}
			if got, want := listing(t, dir), listing(t, src); got != want {
				t.Errorf("got\n%swant\n%s", got, want)
			}
		})
	}
}
