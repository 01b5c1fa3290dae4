package health

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// helperWitness says what a witness finds out about a port, if the release is a process.
func helperWitness(args []string) {
	pid, err := strconv.Atoi(args[1])
	if err != nil {
		os.Exit(1)
	}
	q := question{to: netip.MustParseAddrPort(args[0])}
	if pid == 0 { // it is the release itself, behind a proxy
		pid, q.meant, q.http = os.Getpid(), true, true
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			os.Exit(1)
		}
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			os.Exit(1)
		}
		defer conn.Close()
	}
	w := &PortOwnerCheck{Pids: func() ([]int, error) { return []int{pid}, nil }}
	note, err := w.checkAnswer(q)
	fmt.Printf("note %q, error %v\n", note, err)
	os.Exit(0)
}

// neighbour starts a program that listens, or has a child that does, and returns its process.
func neighbour(t *testing.T, program string, env []string, args ...string) int {
	t.Helper()
	testenv.Integration(t)
	var listens int
	cmd := exec.Command(program, append([]string{"helper-listen"}, args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if _, serr := fmt.Sscanf(line, "listening %d", &listens); err != nil || serr != nil {
		t.Fatalf("%q, %v", line, err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(listens, syscall.SIGKILL) // it may be the same process, or have ended
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process.Pid
}

// programAs returns a copy of the test's program under another name.
func programAs(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.Link(testapp.Exe(t), path); err == nil {
		return path
	}
	testapp.CopyExe(t, testapp.Exe(t), path)
	return path
}

// portWithoutConnections skips ports at which another test has left a connection in TIME_WAIT, which looks like a proxy's.
func portWithoutConnections(t *testing.T) int {
	t.Helper()
	for {
		port := testenv.FreePort(t)
		v4, err := os.ReadFile("/proc/net/tcp")
		if err != nil {
			t.Fatal(err)
		}
		v6, err := os.ReadFile("/proc/net/tcp6")
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		if !strings.Contains(string(v4)+string(v6), fmt.Sprintf(":%04X ", port)) {
			return port
		}
	}
}

func TestWhoAnswersAHealthCheck(t *testing.T) {
	t.Parallel()
	const dir = "/data/apps/hello"
	own := proc.Env{proc.EnvAppDir: dir, "STARLING_GENERATION": "1.2"}
	marks := func(app, dir, generation string) []string {
		return []string{"STARLING_APP=" + app, proc.EnvAppDir + "=" + dir, "STARLING_GENERATION=" + generation}
	}
	me := testapp.Exe(t)
	// behind starts a release at a port of its own, to which a proxy may have connected.
	behind := func(connect bool) []int {
		at := "127.0.0.1:" + strconv.Itoa(portWithoutConnections(t))
		pid := neighbour(t, me, nil, at)
		if connect {
			conn, err := net.Dial("tcp", at)
			if err != nil {
				t.Fatal(err)
			}
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
		}
		return []int{pid}
	}
	type answer struct{ note, err string }
	for name, c := range map[string]struct {
		set   func(port string) (pids []int) // starts who listens, and returns who belongs to the release
		meant bool
		want  answer // parts; empty: none
	}{
		"the release": {func(port string) []int {
			pid := neighbour(t, me, nil, "127.0.0.1:"+port)
			return []int{pid}
		}, false, answer{}},
		"the release, at all addresses of both families": {func(port string) []int {
			pid := neighbour(t, me, nil, "[::]:"+port)
			return []int{pid}
		}, false, answer{}},
		"a daemon of the release that has left its tree": {func(port string) []int {
			neighbour(t, me, marks("hello", dir, "1.2"), "daemon", "127.0.0.1:"+port)
			return []int{os.Getpid()}
		}, false, answer{}},
		"a daemon of an earlier release": {func(port string) []int {
			neighbour(t, me, marks("hello", dir, "1.1"), "127.0.0.1:"+port)
			return nil
		}, false, answer{err: "which was left behind by an earlier release of this app"}},
		"another app": {func(port string) []int {
			neighbour(t, me, marks("other", "/data/apps/other", "1.2"), "127.0.0.1:"+port)
			return nil
		}, true, answer{err: "of app other), not by this release"}},
		"another server": {func(port string) []int {
			neighbour(t, programAs(t, "webserver"), nil, "0.0.0.0:"+port)
			return nil
		}, false, answer{err: "is answered by webserver (process "}},
		"another server that shares the port": {func(port string) []int {
			pid := neighbour(t, me, nil, "127.0.0.1:"+port)
			neighbour(t, programAs(t, "webserver"), nil, "127.0.0.1:"+port)
			return []int{pid}
		}, false, answer{err: "is answered by webserver"}},
		"another server at all addresses, while the release has the very one": {func(port string) []int {
			neighbour(t, me, nil, "0.0.0.0:"+port)
			pid := neighbour(t, me, nil, "127.0.0.1:"+port)
			return []int{pid}
		}, false, answer{}},
		"a proxy that is meant, and the release behind it": {func(port string) []int {
			neighbour(t, programAs(t, "proxy"), nil, "127.0.0.1:"+port)
			return behind(true)
		}, true, answer{note: "assumed to be a proxy in front of this release"}},
		"another server, and the release at another port": {func(port string) []int {
			neighbour(t, programAs(t, "webserver"), nil, "127.0.0.1:"+port)
			return behind(false)
		}, true, answer{err: "is answered by webserver"}},
		"another app, and the release at another port": {func(port string) []int {
			neighbour(t, me, marks("other", "/data/apps/other", "1.2"), "127.0.0.1:"+port)
			return behind(false)
		}, true, answer{err: "of app other), not by this release"}},
		"another app that is the release's proxy": {func(port string) []int {
			neighbour(t, me, marks("proxy", "/data/apps/proxy", "1.2"), "127.0.0.1:"+port)
			return behind(true)
		}, true, answer{note: "assumed to be a proxy in front of this release"}},
		"a proxy, and a release that listens nowhere": {func(port string) []int {
			neighbour(t, programAs(t, "proxy"), nil, "127.0.0.1:"+port)
			return nil
		}, true, answer{err: "is answered by proxy"}},
		"a container that the release has started": {func(port string) []int {
			neighbour(t, programAs(t, "docker-proxy"), nil, "127.0.0.1:"+port)
			pid := neighbour(t, programAs(t, "docker"), nil, "127.0.0.1:0")
			return []int{pid}
		}, false, answer{}},
		"a container of others": {func(port string) []int {
			neighbour(t, programAs(t, "docker-proxy"), nil, "127.0.0.1:"+port)
			return nil
		}, false, answer{err: "is answered by docker-proxy"}},
		"nobody that this machine's sockets show": {func(string) []int { return nil }, false, answer{}},
	} {
		port := strconv.Itoa(testenv.FreePort(t))
		pids := c.set(port)
		w := &PortOwnerCheck{Pids: func() ([]int, error) { return pids, nil }, Env: own}
		to := netip.MustParseAddrPort("127.0.0.1:" + port)
		for range 2 { // the second time it remembers
			note, err := w.checkAnswer(question{to, c.meant, true})
			if !matches(note, c.want.note) || err == nil && c.want.err != "" || err != nil && !matches(err.Error(), c.want.err) {
				t.Errorf("%s: note %q, error %v; want %+v", name, note, err, c.want)
			}
		}
	}
}

func matches(text, part string) bool {
	return strings.Contains(text, part) && (part != "" || text == "")
}

// Who answers for an app that only its hooks start and stop is anybody but another app.
func TestWhoAnswersForHooks(t *testing.T) {
	t.Parallel()
	for app, want := range map[string]string{"": "", "hello": "", "other": "of app other), not by this one"} {
		port := testenv.FreePort(t)
		var marks []string
		if app != "" {
			marks = []string{"STARLING_APP=" + app, proc.EnvAppDir + "=/data/apps/" + app}
		}
		neighbour(t, testapp.Exe(t), marks, "127.0.0.1:"+strconv.Itoa(port))
		w := &PortOwnerCheck{Env: proc.Env{proc.EnvAppDir: "/data/apps/hello"}}
		to := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(port))
		if _, err := w.checkAnswer(question{to: to}); !matches(fmt.Sprint(err), want) && (want != "" || err != nil) {
			t.Errorf("app %q: %v", app, err)
		}
		if _, err := w.checkAnswer(question{to: to, meant: true}); err != nil {
			t.Errorf("app %q, as a proxy: %v", app, err)
		}
	}
}

// A connection alone a proxy need not pass on: that the release listens must do, unless an app of ours answers.
func TestAConnectionToAProxy(t *testing.T) {
	t.Parallel()
	own := neighbour(t, testapp.Exe(t), nil, "127.0.0.1:"+strconv.Itoa(portWithoutConnections(t)))
	for app, want := range map[string]bool{"": true, "other": false} {
		if got := mayBeProxy(holder{app: app}, false, []int{own}); got != want {
			t.Errorf("app %q: %v", app, got)
		}
	}
}

// A command that asks at the machine's PORT is believed only if nobody else has it.
func TestACommandThatAsksANeighbour(t *testing.T) {
	t.Parallel()
	port := testenv.FreePort(t)
	var pids []int
	c := &Checker{Env: proc.Env{"PORT": strconv.Itoa(port), "PATH": proc.UsualPath}, Dir: t.TempDir(),
		Owner: &PortOwnerCheck{Pids: func() ([]int, error) { return pids, nil }},
		Spec:  starling.Health{Exec: []string{"sh", "-c", "test $PORT"}, Timeout: starling.Duration(10 * time.Second)}}
	if err := c.Once(t.Context()); err != nil {
		t.Errorf("nobody listens: %v", err)
	}
	neighbour(t, programAs(t, "webserver"), nil, "[::]:"+strconv.Itoa(port))
	if err := c.Once(t.Context()); err == nil || !strings.Contains(err.Error(), "is answered by webserver") {
		t.Errorf("a neighbour listens: %v", err)
	}
	c.Spec.Exec = []string{"true"}
	if err := c.Once(t.Context()); err != nil {
		t.Errorf("it does not ask there: %v", err)
	}
	own := neighbour(t, testapp.Exe(t), nil, "127.0.0.1:"+strconv.Itoa(port))
	pids, c.Spec.Exec = []int{own}, []string{"sh", "-c", "test ${PORT}"}
	if err := c.Once(t.Context()); err != nil {
		t.Errorf("the release listens there as well: %v", err)
	}
}

// An agent that may not look into the release's processes says so, and fails nobody.
func TestWhoAnswersIsNotKnownWithoutRights(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root, to be two users")
	}
	port := strconv.Itoa(testenv.FreePort(t))
	pid := neighbour(t, testapp.Exe(t), nil, "127.0.0.1:"+port)
	dir, err := os.MkdirTemp("", "witness") // that nobody may enter
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	testapp.CopyExe(t, testapp.Exe(t), dir+"/test")
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for release, want := range map[int]string{
		pid: "the agent needs root or CAP_SYS_PTRACE to see which sockets the release's processes hold",
		0:   "is answered by a process of user root that the agent has no permission to inspect, which is assumed to be a proxy",
	} {
		cmd := exec.Command(dir+"/test", "helper-witness", "127.0.0.1:"+port, strconv.Itoa(release))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		cmd.Dir = "/"
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) || !strings.Contains(string(out), "error <nil>") {
			t.Errorf("%v: %s", err, out)
		}
	}
}

// BenchmarkWitness is what it costs a check to tell who has answered.
func BenchmarkWitness(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	w := &PortOwnerCheck{Pids: func() ([]int, error) { return []int{os.Getpid()}, nil }}
	to := netip.MustParseAddrPort(ln.Addr().String())
	for b.Loop() {
		if note, err := w.checkAnswer(question{to: to}); note != "" || err != nil {
			b.Fatal(note, err)
		}
	}
}
