package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// TestBuildsGiveWay looks at every process of a build, those in sessions of their own too.
func TestBuildsGiveWay(t *testing.T) {
	modes(t, func(t *testing.T, mode SandboxMode) {
		repo := newRepo(t)
		arg := fmt.Sprintf("3000.%d", time.Now().UnixNano())
		r := newRig(t, mode, jobFor(repo.dir, repo.commit("f", "x"), "setsid sleep "+arg+" & sleep "+arg))
		stop := r.start(t)
		testenv.Until(t, time.Minute, "the build runs", func() bool { return len(findArg(t, arg)) >= 2 })
		before := niceOf(t, os.Getpid())
		for _, pid := range findArg(t, arg) {
			if got := niceOf(t, pid); got != min(before+buildNice, lowestNice) {
				t.Errorf("process %d of the build has nice %d, the worker %d", pid, got, before)
			}
			prio, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, ioprioThread, uintptr(pid), 0)
			if errno != 0 || prio != buildIOPrio {
				t.Errorf("process %d of the build has disk priority %x, %v", pid, prio, errno)
			}
			group := fmt.Sprintf("/proc/%d/autogroup", pid)
			if _, err := os.Stat(group); err != nil {
				continue // this kernel does not group processes by session
			}
			testenv.Until(t, time.Minute, "its session has a lower share", func() bool {
				b, err := os.ReadFile(group)
				return err == nil && strings.HasSuffix(strings.TrimSpace(string(b)), fmt.Sprintf("nice %d", buildNice))
			})
		}
		stop()
		if after := niceOf(t, os.Getpid()); after != before {
			t.Errorf("the worker itself has nice %d now, not %d", after, before)
		}
		testenv.Until(t, time.Minute, "no thread of the worker is left with the low priority", func() bool {
			threads, err := filepath.Glob("/proc/self/task/*/stat")
			if err != nil {
				t.Fatal(err)
			}
			return !slices.ContainsFunc(threads, func(thread string) bool {
				b, err := os.ReadFile(thread)
				return err == nil && niceIn(t, b) != before
			})
		})
	})
}

func niceOf(t *testing.T, pid int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	return niceIn(t, b)
}

// niceIn reads field 19 of a stat file.
func niceIn(t *testing.T, stat []byte) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(stat), ") ")
	n, err := strconv.Atoi(strings.Fields(rest)[16])
	if err != nil {
		t.Fatal(err)
	}
	return n
}
