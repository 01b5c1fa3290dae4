package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// program starts a program that ends with the test.
func program(t *testing.T, env []string, argv ...string) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Dir = append(environ(t), env...), t.TempDir()
	out, err := os.Create(filepath.Join(cmd.Dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) // it may have ended
		_ = cmd.Wait()
		out.Close()
		if text, _ := os.ReadFile(out.Name()); t.Failed() {
			t.Logf("%s:\n%s", argv[0], text)
		}
	})
}

// The example with HAProxy: no request fails while a machine drains and another loses the app.
func TestHAProxyFollowsTheEndpoints(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, needed := range []string{"haproxy", "curl", "jq"} {
		if _, err := exec.LookPath(needed); err != nil {
			t.Skipf("%s is not installed", needed)
		}
	}
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 3})
	c.use(c.w.Named("r1-server-1"))
	api, dir := c.apis["r1"], t.TempDir()
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "hello"), ".")
	build.Dir = "../examples/hello"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	app := starling.App{Name: "hello", Deploy: starling.DeploySpec{Run: []string{"./hello"}, Health: &starling.Health{HTTP: "http://127.0.0.1:$PORT/healthz"}}}
	app.SetDefaults()
	c.apply(api, app)
	digest := strings.Fields(mustCLI(t, "artifact", "push", dir, "--app", "hello"))[0]
	mustCLI(t, "deploy", "hello", "--artifact", digest)

	example, err := filepath.Abs("../examples/haproxy")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listen := l.Addr().String()
	l.Close()
	servers, pid := filepath.Join(dir, "servers.cfg"), filepath.Join(dir, "pid")
	names := func(want ...string) {
		t.Helper()
		c.eventually(30*time.Second, func() error {
			text, err := os.ReadFile(servers)
			if n := strings.Count(string(text), "\tserver "); err != nil || n != len(want) {
				return fmt.Errorf("%d servers, want %v: %w", n, want, err)
			}
			for _, name := range want {
				if !strings.Contains(string(text), "server r1-"+name+"-") {
					return fmt.Errorf("%s is missing in %s", name, text)
				}
			}
			return nil
		})
	}
	deadServerFirst := fmt.Sprintf(`STARLING_ADDR=http://127.0.0.1:%d,$STARLING_ADDR exec "$@"`, testenv.FreePort(t))
	program(t, nil, "sh", "-c", deadServerFirst, "sh", filepath.Join(example, "follow.sh"), "hello", servers, pid)
	names("r1-machine-1", "r1-machine-2", "r1-machine-3")
	program(t, []string{"LISTEN=" + listen}, "haproxy", "-W", "-p", pid, "-f", filepath.Join(example, "haproxy.cfg"), "-f", servers)
	ask := func(client *http.Client) error {
		res, err := client.Get("http://" + listen + "/")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %w", res.Status, err)
		}
		return nil
	}
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	c.eventually(30*time.Second, func() error { return ask(once) })

	var asked, failed atomic.Int64
	over := make(chan struct{})
	var asking sync.WaitGroup
	asking.Go(func() {
		for {
			select {
			case <-over:
				return
			case <-time.After(time.Millisecond):
			}
			asked.Add(1)
			if err := ask(once); err != nil {
				failed.Add(1)
				t.Log(err)
			}
		}
	})
	mustCLI(t, "node", "drain", "r1-machine-1")
	names("r1-machine-2", "r1-machine-3")
	app.Deploy.Targets = "name != r1-machine-2"
	c.apply(api, app)
	mustCLI(t, "deploy", "hello", "--current")
	names("r1-machine-3")
	time.Sleep(time.Second) // whatever is late
	close(over)
	asking.Wait()
	if failed.Load() > 0 {
		t.Errorf("%d of %d requests failed", failed.Load(), asked.Load())
	}
	if said := mustCLI(t, "app", "endpoints", "hello"); !strings.Contains(said, "r1-machine-3") || strings.Contains(said, "r1-machine-1") {
		t.Errorf("starling app endpoints: %s", said)
	}
	t.Logf("%d requests", asked.Load())
}
