package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// begin starts a script as a release's run command is, and waits until it has said "ready".
func begin(t *testing.T, script string, env ...string) (*Process, *applog.Tail) {
	t.Helper()
	return beginAsked(t, unix.SIGTERM, script, env...)
}

// beginAsked starts a script that is asked to end by a signal; without one it has no cgroup.
func beginAsked(t *testing.T, ask unix.Signal, script string, env ...string) (*Process, *applog.Tail) {
	t.Helper()
	testenv.Integration(t)
	out := &applog.Tail{}
	p, err := Start(Command{Argv: []string{"/bin/bash", "-c", script}, Out: out, Signal: ask, Grace: 20 * time.Second,
		Dir: t.TempDir(), Env: append(env, "PATH="+os.Getenv("PATH"), "EXE="+testapp.Exe(t))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Stop(unix.SIGKILL, 0); err != nil {
			t.Error(err)
		}
	})
	testenv.Until(t, 30*time.Second, "it is ready", func() bool { return strings.Contains(out.Excerpt().Text, "ready") })
	return p, out
}

// pidIn reads the process number that a script has written to a file.
func pidIn(t *testing.T, path string) int {
	t.Helper()
	pid := 0
	testenv.Until(t, 30*time.Second, path+" names a process", func() bool {
		var err error
		pid, err = strconv.Atoi(strings.TrimSpace(testapp.ReadFileOr(path, "")))
		return err == nil
	})
	return pid
}

// Daemons have a session, a parent and an environment of their own, and belong to their release all the same.
func TestDaemonsEndWithTheirRelease(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	note := filepath.Join(t.TempDir(), "pid")
	for name, script := range map[string]string{
		"a daemon":                     `setsid -f sh -c 'echo $$ >` + note + `; exec sleep 1000' </dev/null >/dev/null 2>&1; echo ready; exec sleep 1000`,
		"a daemon behind a daemon":     `setsid -f setsid -f sh -c 'echo $$ >` + note + `; exec sleep 1000' </dev/null >/dev/null 2>&1; echo ready; exec sleep 1000`,
		"one that forgets where it is": `setsid -f env -i /bin/sh -c 'cd /; echo $$ >` + note + `; exec /bin/sleep 1000' </dev/null >/dev/null 2>&1; echo ready; exec sleep 1000`,
		"one that is deaf":             `setsid -f sh -c 'trap "" TERM; echo $$ >` + note + `; while :; do sleep 1; done' </dev/null >/dev/null 2>&1; echo ready; exec sleep 1000`,
	} {
		for where, ask := range map[string]unix.Signal{"in a cgroup": unix.SIGTERM, "by its mark": 0} {
			t.Run(name+" "+where, func(t *testing.T) {
				if err := os.RemoveAll(note); err != nil {
					t.Fatal(err)
				}
				p, _ := beginAsked(t, ask, script)
				daemon := pidIn(t, note)
				if err := p.Stop(unix.SIGTERM, 500*time.Millisecond); err != nil {
					t.Error(err)
				}
				if testapp.Alive(daemon) {
					t.Error("the daemon is still there")
				}
			})
		}
	}
}

// However fast a program leaves everything behind that it had, its mark was there before.
func TestNothingStartsBeforeItIsMarked(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	token := fmt.Sprintf("1000.%d", os.Getpid())
	for range 50 {
		p, err := Start(Command{Argv: []string{"/usr/bin/setsid", "-f", "/usr/bin/env", "-i", "/bin/sleep", token}, Out: &applog.Tail{}})
		if err != nil {
			t.Fatal(err)
		}
		<-p.Exited
		if _, err := p.Tree.End(unix.SIGKILL, 0); err != nil {
			t.Fatal(err)
		}
	}
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range lines {
		if line := testapp.ReadFileOr(path, ""); strings.Contains(line, token) {
			t.Errorf("%s is still there: %q", path, line)
		}
	}
}

// A program that goes to the background fails its trial, and is gone by then: it would answer the next one's health check.
func TestWhatGoesToTheBackgroundIsEnded(t *testing.T) {
	t.Parallel()
	p, _ := begin(t, `setsid -f sleep 1000 </dev/null >/dev/null 2>&1; echo ready`)
	<-p.Done
	if left, err := p.Tree.Look(); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	if err := ExitError(p); !strings.Contains(err.Error(), "run the program in the foreground") {
		t.Error(err)
	}
}

// The stop signal reaches all, once, and each has the whole time to end.
func TestDrainBehindAShell(t *testing.T) {
	t.Parallel()
	worker := `trap 'sleep 0.5; echo drained $((++n)); exit' TERM; echo ready; while :; do sleep 0.01; done`
	for name, shell := range map[string]string{
		"that ends at once":  "",
		"that ignores TERM":  `trap "" TERM; `, // handed on to the worker, which sets its own; bash cannot, see below
		"that has a handler": `trap 'echo bye' TERM; `,
	} {
		t.Run(name, func(t *testing.T) {
			script := shell + "bash -c \"$WORKER\"\necho the shell goes on"
			if strings.Contains(shell, `""`) { // a shell cannot trap what was ignored when it began: exe can
				script = shell + "$EXE helper-drain\necho the shell goes on"
			}
			p, out := begin(t, script, "WORKER="+worker)
			if err := p.Stop(unix.SIGTERM, 20*time.Second); err != nil {
				t.Error(err)
			}
			if got := out.Excerpt().Text; !strings.Contains(got, "drained 1") || strings.Contains(got, "drained 2") {
				t.Errorf("output %q", got)
			}
		})
	}
}

// Processes that fork while they are looked for do not slip through.
func TestForkingProcessesAreEnded(t *testing.T) {
	t.Parallel()
	app := t.TempDir()
	p, _ := begin(t, `spawn() { while :; do setsid sh -c 'sleep 0.02' & sleep 0.001; done; }
trap '' TERM; spawn & spawn & echo ready; wait`, EnvAppDir+"="+app)
	all := Tree{App: app}
	if err := p.Stop(unix.SIGTERM, 300*time.Millisecond); err != nil {
		t.Error(err)
	}
	for range 20 {
		if left, err := all.Look(); err != nil || len(left) > 0 {
			t.Fatalf("left: %v, %v", left, err)
		}
		time.Sleep(time.Millisecond)
	}
}

// A time-out that makes no sense, or one that a computer has slept through, leaves each process the chance to be killed.
func TestKinEndsAfterItsTime(t *testing.T) {
	t.Parallel()
	app := t.TempDir()
	all := Tree{App: app}
	if n, err := all.End(unix.SIGTERM, -time.Hour); n > 0 || err != nil {
		t.Errorf("nobody: %d, %v", n, err)
	}
	begin(t, `trap '' TERM; echo ready; while :; do sleep 0.01; done`, EnvAppDir+"="+app)
	if n, err := all.End(unix.SIGTERM, -time.Hour); n == 0 || err != nil {
		t.Errorf("somebody: %d, %v", n, err)
	}
}

// Where a tree cannot be marked its lineage is what is known; where there is a cgroup it is what the kernel says.
func TestKinWithoutMarks(t *testing.T) {
	t.Parallel()
	p, _ := begin(t, `sleep 1000 & sleep 1000 & echo ready; wait`)
	plain := Tree{App: "/nowhere", TreeID: NewTree("/nowhere"), alone: p.Pid}
	if got, err := plain.Look(); err != nil || len(got) != 3 {
		t.Errorf("by lineage: %v, %v", got, err)
	}
	if _, err := os.Stat(strings.Join(p.Tree.cgroups(), "")); err != nil {
		t.Skipf("there are no cgroups to be had here: %v", err)
	}
	if got := p.Tree.inCgroup(); len(got) != 3 {
		t.Errorf("in the cgroup: %v", got)
	}
	p.Tree.killCgroup()
	<-p.Done
	testenv.Until(t, 30*time.Second, "the cgroup is removed", func() bool {
		_, err := os.Stat(p.Tree.cgroups()[0])
		return os.IsNotExist(err)
	})
}

func TestCgroupIsFound(t *testing.T) {
	const v2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n"
	const hybrid = "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	for _, c := range []struct{ own, mounts, want string }{
		{"0::/system.slice/starling.service\n", v2, "/sys/fs/cgroup/system.slice/starling.service"},
		{"4:memory:/x\n0::/\n", hybrid, "/sys/fs/cgroup/unified"},
		{"0::/docker/abc/app\n", "30 23 0:26 /docker/abc /sys/fs/cgroup ro - cgroup2 cgroup rw\n", "/sys/fs/cgroup/app"},
		{"0::/../other\n", v2, ""},
		{"4:memory:/x\n", v2, ""},
		{"0::/\n", "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n", ""},
	} {
		if got := cgroupIn(c.own, c.mounts); got != c.want {
			t.Errorf("%q: %q, want %q", c.own, got, c.want)
		}
	}
}

func TestMarksDiffer(t *testing.T) {
	seen := map[uint64]bool{}
	for i := range 1000 {
		app := fmt.Sprint("/apps/", i)
		soft, hard := NewTree(app), appMark(app)
		if seen[hard] || soft >= hard || soft>>treeBits != hard>>treeBits || soft&treeMask == 0 {
			t.Fatalf("%s: %x, %x", app, soft, hard)
		}
		seen[hard] = true
	}
}

func TestEndingAnAppsTreesSparesALaterOne(t *testing.T) {
	testenv.Integration(t)
	app := t.TempDir()
	start := func() *exec.Cmd {
		cmd := exec.CommandContext(context.Background(), "sleep", "1000")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		(&Tree{App: app, TreeID: NewTree(app)}).mark(cmd.Process.Pid)
		return cmd
	}
	orphan := start()
	var later *exec.Cmd
	bubble.Test(t, func(t *testing.T) {
		var ending sync.WaitGroup
		ending.Go(func() {
			// SIGCONT stands for a stop signal that is ignored. On virtual time the wait for the exit may expire.
			found, err := (&Tree{App: app}).End(unix.SIGCONT, 2*time.Second)
			t.Log(found, err)
		})
		time.Sleep(time.Second)
		later = start()
		ending.Wait()
	})
	if err := errors.Join(later.Process.Signal(unix.SIGTERM), orphan.Wait(), later.Wait()); err == nil || err.Error() != "signal: killed\nsignal: terminated" {
		t.Errorf("the orphan and the later tree ended with: %v", err)
	}
}
