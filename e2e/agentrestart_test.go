package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// hello puts the example's program into a folder.
func hello(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "hello"), ".")
	build.Dir = "../examples/hello"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// runs deploys a folder to all machines.
func (c *cluster) runs(name, dir string, run ...string) {
	c.t.Helper()
	api := c.apis["r1"]
	app := starling.App{Name: name, Deploy: starling.DeploySpec{Run: run}}
	app.SetDefaults()
	c.apply(api, app)
	record, err := push(c.t, api, name, dir)
	if err != nil {
		c.t.Fatal(err)
	}
	c.succeeds(api, c.submit(api, starling.Submission{App: name, Artifact: record.Digest}), len(c.w.WithRole(starling.RoleMachine)))
}

// keeperOf returns the process that keeps an app in this cluster; 0: there is none.
func (c *cluster) keeperOf(app string) (pid int) {
	t := c.t
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		words, _ := os.ReadFile(name) // it may have ended
		log, _ := os.Readlink(filepath.Join(filepath.Dir(name), "fd", "2"))
		if strings.HasPrefix(log, c.w.Dir+"/") && strings.Contains(string(words), "\x00"+node.KeeperCommand+"\x00"+app+"\x00") {
			if pid != 0 {
				t.Errorf("two processes keep %s", app)
			}
			pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(name)))
		}
	}
	return pid
}

// of returns a figure of a process's status, in kB.
func statusOf(t *testing.T, pid int, name string) (n int) {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), name+":")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// ticksOf returns the hundredths of a second of processor time that a process has had.
func ticksOf(t *testing.T, pid int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')'):]))
	user, err1 := strconv.Atoi(f[12])
	system, err2 := strconv.Atoi(f[13])
	if err1 != nil || err2 != nil {
		t.Fatal(f)
	}
	return user + system
}

// Whatever ends an agent, and whatever program comes after it, its apps notice nothing: the same processes answer every request, and
// no line that they print is lost.
func TestAgentsComeAndGoUnderTheirApps(t *testing.T) {
	t.Parallel()
	bin := testenv.Starling(t) // as people have it: what it takes is measured
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1}, bin)
	m := c.w.WithRole(starling.RoleMachine)[0]
	c.runs("outliving", hello(t), "/bin/sh", "-c", "(n=0; while sleep 0.01; do echo line $n; n=$((n+1)); done) & exec ./hello")
	c.runs("still", t.TempDir(), "/bin/sleep", "infinity")
	keeper, still := c.keeperOf("outliving"), c.keeperOf("still")

	var asked, failed atomic.Int64
	var first atomic.Pointer[error]
	over := make(chan struct{})
	var asking sync.WaitGroup
	stop := sync.OnceFunc(func() { close(over); asking.Wait() })
	defer stop()
	fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	asking.Go(func() {
		for {
			select {
			case <-over:
				return
			case <-time.After(time.Millisecond):
			}
			asked.Add(1)
			res, err := fresh.Get(fmt.Sprintf("http://127.0.0.1:%d/", m.AppPort))
			if err != nil {
				failed.Add(1)
				first.CompareAndSwap(nil, &err)
				continue
			}
			_ = res.Body.Close() // a line
		}
	})
	upgraded := filepath.Join(t.TempDir(), "starling") // another file, as an upgrade is
	if out, err := exec.Command("cp", bin, upgraded).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, end := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT, syscall.SIGKILL} {
		if err := m.Signal(end, 20*time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(300 * time.Millisecond)
		m.Bin = upgraded
		c.again(m)
		c.eventually(30*time.Second, func() error {
			d, err := c.apis["r1"].Node(t.Context(), m.Name)
			if err != nil || !d.Alive || d.Unasked != "" || len(d.Running) != 2 {
				return fmt.Errorf("%+v: %w", d, err)
			}
			return nil
		})
	}
	stop()
	if failed.Load() > 0 {
		t.Errorf("%d of %d requests failed, the first: %v", failed.Load(), asked.Load(), *first.Load())
	}
	if now := c.keeperOf("outliving"); now != keeper || keeper == 0 {
		t.Errorf("process %d keeps the app, where %d did", now, keeper)
	}
	c.eventually(30*time.Second, func() error { // at rest it gives back what it needed for the agents
		if kB := statusOf(t, still, "VmRSS"); kB > 12<<10 {
			return fmt.Errorf("a keeper has %d kB", kB)
		}
		return nil
	})
	used := ticksOf(t, still)
	time.Sleep(2 * time.Second)
	if n := ticksOf(t, still) - used; n > 4 { // one that looks at its app now and then would need more
		t.Errorf("a keeper used %d hundredths of a second at rest", n)
	}
	var output string
	testenv.Until(t, time.Minute, "the app has printed 200 lines", func() bool {
		output = textOf(t, filepath.Join(filepath.Dir(m.Config), "data", "machine", "apps", "outliving", "output.log"))
		output = output[:strings.LastIndexByte(output, '\n')+1] // the last line may be incomplete
		return strings.Count(output, "\nline ") >= 200
	})
	next := 0
	for line := range strings.Lines(output) {
		if rest, ok := strings.CutPrefix(line, "line "); ok {
			if n, err := strconv.Atoi(strings.TrimSpace(rest)); err != nil || n != next {
				t.Fatalf("line %d is %q", next, line)
			}
			next++
		}
	}
	t.Logf("%d requests, %d lines, a keeper of %d kB", asked.Load(), next, statusOf(t, still, "VmRSS"))
}
