package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// asProcessOne returns the agent of p as the first process of a container that has nothing else.
func asProcessOne(t *testing.T, p *devcluster.Proc) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/bin/sh", "-c", `mount -t proc proc /proc && exec "$0" "$@"`, self, "agent", "--config="+p.Config)
	cmd.Dir = filepath.Dir(p.Config)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	return cmd
}

// zombies counts the processes that have ended and that pid, their parent, has not asked about.
func zombies(t *testing.T, pid int) (n int) {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range stats {
		b, err := os.ReadFile(name)
		if err != nil {
			continue // it is gone
		}
		f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
		if f[0] == "Z" && f[1] == strconv.Itoa(pid) {
			n++
		}
	}
	return n
}

// An agent that is process 1 gets all processes that have lost their parents: those of releases, hooks and health checks.
// None stays a zombie, and how the agent's own have ended is still known.
func TestAgentAsProcessOne(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	m := c.w.WithRole(starling.RoleMachine)[0]
	c.end(m.Name)
	log, err := os.OpenFile(m.Log, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	runtime.LockOSThread() // which the agent does not outlive
	agent := asProcessOne(t, m)
	agent.Stdout, agent.Stderr = log, log
	if err := agent.Start(); err != nil {
		t.Skipf("no namespaces here: %v", err)
	}
	defer func() { _ = agent.Process.Kill() }() // if the test fails

	orphan := func(who string) string { // that ends in a moment, and notes that it was there
		return fmt.Sprintf("(sleep 0.01; echo %s >>\"$STARLING_DATA_DIR\"/orphans) >/dev/null 2>&1 &\n", who)
	}
	files := map[string]string{
		"src/serve":   "#!/bin/sh\n(" + orphan("release") + ")\nexec sleep 100000\n",
		"src/check":   "#!/bin/sh\n(" + orphan("check") + ")\nsleep 0.1\n",
		"src/hook":    "#!/bin/sh\n(" + orphan("hook") + ")\nsleep 0.3\n",
		"src/version": "v1\n",
	}
	r := newRepo(t)
	api := c.client(c.w.WithRole(starling.RoleServer)[0])
	c.apply(api, r.app("hello", func(a *starling.App) { a.Deploy.Hooks.Post = []string{"./hook"} }))
	c.deploy(api, "hello", r.commit(files), starling.PhaseSucceeded)
	orphans := filepath.Join(filepath.Dir(m.Config), "data", "machine", "apps", "hello", "data", "orphans")
	c.eventually(20*time.Second, func() error {
		b, err := os.ReadFile(orphans)
		for _, who := range []string{"release", "hook", "check"} {
			if err == nil && !strings.Contains(string(b), who) {
				err = fmt.Errorf("no orphan of %q among %q", who, b)
			}
		}
		return err
	})
	c.eventually(20*time.Second, func() error {
		if n := zombies(t, agent.Process.Pid); n > 0 {
			return fmt.Errorf("%d zombies", n)
		}
		return nil
	})
	files["src/serve"] = "#!/bin/sh\n(" + orphan("release") + ")\nexit 7\n"
	if d := c.deploy(api, "hello", r.commit(files), starling.PhaseFailed); !strings.Contains(d.Reason, "exit status 7") {
		t.Errorf("the reason %q does not tell the exit status", d.Reason)
	}
	if err := agent.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := agent.Wait(); err != nil {
		t.Errorf("asked to end: %v", err)
	}
}
