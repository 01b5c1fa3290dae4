package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// startWatched runs a script with a memory limit. Without a stop signal it gets no cgroup on any host.
func startWatched(t *testing.T, limitMB int64, interpreter, file, source string) (*Process, *applog.Tail) {
	t.Helper()
	testenv.Integration(t)
	program, err := exec.LookPath(interpreter)
	if err != nil {
		t.Skipf("%s is not installed", interpreter)
	}
	dir, out := t.TempDir(), &applog.Tail{}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := Start(Command{
		Argv: []string{program, file}, Dir: dir, Env: append(os.Environ(), EnvAppDir+"="+dir), Out: out,
		Limits: starling.Limits{MemoryMB: limitMB},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Stop(unix.SIGKILL, 0); err != nil {
			t.Error(err)
		}
	})
	return p, out
}

func wantRunning(t *testing.T, p *Process, out *applog.Tail) {
	t.Helper()
	testenv.Until(t, 2*time.Minute, "the program is ready", func() bool { return p.Ended() || strings.Contains(out.Excerpt().Text, "ready") })
	select {
	case <-p.Done:
		if strings.Contains(out.Excerpt().Text, "jdk.compiler") {
			t.Skip("this Java cannot run source files: install a JDK")
		}
		t.Fatalf("it ended: %v\n%s", p.Err, out.Excerpt().Text)
	case <-time.After(2*memoryInterval + memoryInterval/2):
	}
}

func TestJavaStartsWithAMemoryLimit(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	p, out := startWatched(t, 384, "java", "App.java", `class App {
	public static void main(String[] args) throws Exception { System.out.println("ready"); Thread.sleep(600_000); }
}`)
	wantRunning(t, p, out)
}

func TestForkedWorkersShareTheirMemory(t *testing.T) {
	t.Parallel()
	p, out := startWatched(t, 128, "python3", "app.py", `import os, time
shared = b"x" * (64 << 20)
if all(os.fork() for _ in range(4)):
    print("ready", flush=True)
time.sleep(600)
`)
	wantRunning(t, p, out)
}

func TestMemoryLimitCoversAllProcesses(t *testing.T) {
	t.Parallel()
	p, out := startWatched(t, 128, "python3", "app.py", `import os, time
if not all(os.fork() for _ in range(3)):
    os.setsid()
    own = b"x" * (64 << 20)
time.sleep(600)
`)
	select {
	case <-p.Done:
	case <-time.After(testenv.Patience(t, 2*time.Minute)):
		t.Fatalf("it still runs\n%s", out.Excerpt().Text)
	}
	if p.Err == nil || !strings.Contains(p.Err.Error(), "it ran out of memory: deploy.limits.memory_mb is 128") {
		t.Errorf("reason: %v\n%s", p.Err, out.Excerpt().Text)
	}
	testenv.Until(t, 30*time.Second, "the workers are gone", func() bool { return len(p.Pids()) == 0 })
}
