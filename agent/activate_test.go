package agent

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// switchMethod is a way to configure the test app, with the mode in which it then works.
type switchMethod struct {
	name, mode string
	edit       func(*starling.Goal)
}

var overlapping = []switchMethod{
	{"shared port", "ok", defaults},
	{"shared port with deferred accept", "defer", defaults},
	{"proxy", "ok", proxied},
	{"sockets", "given", passedSockets},
}

func defaults(*starling.Goal) {}

func passedSockets(g *starling.Goal) {
	g.Deploy.Switch, g.Deploy.Ports = starling.SwitchSockets, map[string]int{"admin": 0}
}

func tcpCheck(g *starling.Goal) { g.Deploy.Health.HTTP, g.Deploy.Health.TCP = "", "127.0.0.1:$PORT" }

// failsSoon is for releases that are expected to fail their check.
func failsSoon(g *starling.Goal) { g.Deploy.Health.Deadline = testapp.Dur(2 * time.Second) }

// longTrial is for releases that are expected to exit. Without a check they would pass if that took more than a second.
func longTrial(g *starling.Goal) { g.Deploy.Strategy.MinHealthyTime = testapp.Dur(20 * time.Second) }

// deploy sets the next goal and waits for its result.
func (m *machine) deploy(files map[string][]byte, want starling.MachineState, edit ...func(*starling.Goal)) starling.MachineReport {
	m.r.t.Helper()
	return m.await(m.submit(files, edit...), want)
}

func (m *machine) submit(files map[string][]byte, edit ...func(*starling.Goal)) (seq uint64) {
	m.r.t.Helper()
	seq = m.report().Generation.Sequence + 1
	m.r.leader.setGoal(goal(seq, m.r.push(files), append([]func(*starling.Goal){running(m.r.t)}, edit...)...))
	return seq
}

func smallFiles(version, mode string) map[string][]byte {
	return map[string][]byte{"version": []byte(version), "mode": []byte(mode)}
}

// fresh asks on a new connection, and returns the body or the error.
func (m *machine) fresh(path string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 40 * time.Second}
	res, err := client.Post(fmt.Sprintf("http://127.0.0.1:%d%s", m.port, path), "", nil)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(body))
}

// watch calls look until the returned function is called, and fails the test for every result that is not allowed.
func (m *machine) watch(look func() string, allowed ...string) (stop func()) {
	done := make(chan struct{})
	var looking sync.WaitGroup
	seen := map[string]int{}
	looking.Go(func() {
		for {
			seen[look()]++
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(done)
		looking.Wait()
		for _, ok := range allowed {
			delete(seen, ok)
		}
		if len(seen) > 0 {
			m.r.t.Errorf("want only %q, got %v", allowed, seen)
		}
	})
	m.r.t.Cleanup(stop)
	return stop
}

func (m *machine) version() string { return m.fresh("/version") }

// overlaps deploys a release and reports whether the previous one still ran when it started.
func (m *machine) overlaps(files map[string][]byte, edit ...func(*starling.Goal)) bool {
	m.r.t.Helper()
	previous := m.fresh("/pid")
	if err := os.WriteFile(m.app("data", "previous"), []byte(previous), 0o600); err != nil {
		m.r.t.Fatal(err)
	}
	m.deploy(files, starling.MachineHealthy, edit...)
	return strings.Contains(testapp.ReadFileOr(m.app(outputName), ""), "overlapping with "+previous+"\n")
}

func TestUnprovenReleaseGetsNoClientsAndTouchesNothing(t *testing.T) {
	for _, method := range overlapping {
		t.Run(method.name, func(t *testing.T) {
			_, m := sharing(t)
			m.deploy(smallFiles("v1", method.mode), starling.MachineHealthy, method.edit)
			pid := m.fresh("/pid")
			stop := m.watch(func() string { return m.version() + " " + m.current("version") }, "v1 v1")
			sick := smallFiles("sick", method.mode)
			sick["sick"] = nil
			for _, bad := range []map[string][]byte{sick, smallFiles("crash", "crash"), smallFiles("stuck", "stuck")} {
				m.deploy(bad, starling.MachineFailed, method.edit, failsSoon)
			}
			stop()
			if now := m.fresh("/pid"); now != pid {
				t.Errorf("process %s serves instead of %s", now, pid)
			}
			defer m.watch(m.version, "v1", "v2")()
			if !m.overlaps(smallFiles("v2", method.mode), method.edit) || m.version() != "v2" || m.current("version") != "v2" {
				t.Error("v2 did not take over beside v1")
			}
		})
	}
}

func TestCheckThatMayReachEitherReleaseForbidsOverlap(t *testing.T) {
	_, m := sharing(t)
	script := func(g *starling.Goal) {
		g.Deploy.Health.HTTP, g.Deploy.Health.Timeout = "", testapp.Dur(20*time.Second)
		g.Deploy.Health.Exec = []string{testapp.Helper(t), "helper-ask", fmt.Sprintf("http://127.0.0.1:%d/healthz", m.port)}
	}
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, script)
	defer m.watch(m.version, "v1", "v2")()
	if m.overlaps(smallFiles("v2", "ok"), script) {
		t.Error("the releases overlapped")
	}
}

func TestPassedSocketMustBeAccepted(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("stuck", "stuck"), starling.MachineFailed, passedSockets, tcpCheck, failsSoon)
	m.deploy(smallFiles("v1", "given"), starling.MachineHealthy, passedSockets, tcpCheck)
	defer m.watch(m.version, "v1", "v2")()
	rep := m.deploy(smallFiles("stuck", "stuck"), starling.MachineFailed, passedSockets, tcpCheck, failsSoon)
	if !strings.Contains(rep.Reason, "did not accept") {
		t.Errorf("reason: %s", rep.Reason)
	}
	if !m.overlaps(smallFiles("v2", "given"), passedSockets, func(g *starling.Goal) { g.Deploy.Health = nil }) {
		t.Error("a release without a check did not overlap")
	}
}

func TestReleasesThatWouldConflictStopFirst(t *testing.T) {
	for name, c := range map[string]switchMethod{
		"TCP check":                {mode: "ok", edit: tcpCheck},
		"no check":                 {mode: "ok", edit: func(g *starling.Goal) { g.Deploy.Health = nil }},
		"UDP":                      {mode: "udp", edit: defaults},
		"Unix socket":              {mode: "unix", edit: defaults},
		"another port":             {mode: "fixed-port", edit: defaults},
		"file lock":                {mode: "lock", edit: defaults},
		"PID file":                 {mode: "pid-file", edit: defaults},
		"database behind a proxy":  {mode: "database", edit: func(g *starling.Goal) { proxied(g); tcpCheck(g) }},
		"alone behind a proxy":     {mode: "ok", edit: func(g *starling.Goal) { proxied(g); g.Deploy.Alone = true }},
		"switch set to stop-first": {mode: "ok", edit: func(g *starling.Goal) { g.Deploy.Switch = starling.SwitchStopFirst }},
	} {
		t.Run(name, func(t *testing.T) {
			_, m := sharing(t)
			port := strconv.Itoa(testenv.FreePort(t))
			env := func(g *starling.Goal) { g.Deploy.Env = map[string]string{"METRICS": port} }
			m.deploy(smallFiles("v1", c.mode), starling.MachineHealthy, c.edit, env)
			testenv.Until(t, time.Minute, "v1 listens", func() bool { return m.version() == "v1" })
			defer m.watch(m.version, "v1", "v2")() // connections wait
			if m.overlaps(smallFiles("v2", c.mode), c.edit, env) {
				t.Error("the releases overlapped")
			}
			m.deploy(smallFiles("v3", "crash"), starling.MachineFailed, c.edit, env, longTrial)
		})
	}
}

func TestReleaseMayChangeItsAddress(t *testing.T) {
	_, m := sharing(t)
	for i, mode := range []string{"ok", "all-addresses", "ok"} {
		version := fmt.Sprint("v", i)
		if m.deploy(smallFiles(version, mode), starling.MachineHealthy); m.version() != version {
			t.Errorf("%s does not answer: %s", version, m.version())
		}
	}
}

func TestRunningAppHasItsPortToItself(t *testing.T) {
	_, m := sharing(t)
	for _, edit := range []func(*starling.Goal){tcpCheck, tcpCheck, defaults} {
		m.deploy(smallFiles(fmt.Sprint("v", m.report().Generation), "ok"), starling.MachineHealthy, edit)
		if all, err := sockets.Listeners(uint16(m.port)); err != nil || len(all) != 1 {
			t.Errorf("listeners: %+v, %v", all, err)
		}
		if got := m.fresh("/bind-again"); !strings.Contains(got, "address already in use") {
			t.Errorf("a second bind: %s", got)
		}
	}
}

func TestPreviousReleaseEndsItsOwnConnections(t *testing.T) {
	_, m := sharing(t)
	short := func(g *starling.Goal) {
		g.Deploy.Drain, g.Deploy.StopTimeout = testapp.Dur(time.Millisecond), testapp.Dur(time.Minute)
	}
	m.deploy(smallFiles("v1", "deaf"), starling.MachineHealthy, short)
	m.keepConnection()
	pid := m.pid()
	seq := m.submit(smallFiles("v2", "ok"), short)
	testenv.Until(t, time.Minute, "v2 has the new connections", func() bool { return m.version() == "v2" })
	time.Sleep(time.Second) // past the drain; v1 ignores its signal
	conn := m.pid()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil || conn != pid {
		t.Errorf("the kept connection leads to process %d instead of %d: %v", conn, pid, err)
	}
	m.await(seq, starling.MachineHealthy)
}

// The agent ends at each step that a switch can wait in. Only the drain comes after the commit.
func TestSwitchSurvivesTheAgent(t *testing.T) {
	for _, method := range overlapping[:3] {
		for _, step := range []string{"trial", "post-hook", "drain"} {
			t.Run(method.name+"/"+step, func(t *testing.T) {
				r, m := sharing(t)
				gate := filepath.Join(t.TempDir(), "gate")
				m.deploy(smallFiles("v1", method.mode), starling.MachineHealthy, method.edit, func(g *starling.Goal) { g.Deploy.Drain = testapp.Dur(time.Hour) })
				defer m.watch(m.version, "v1", "v2")()
				next, edit := smallFiles("v2", method.mode), defaults
				reached := func() bool { return m.version() == "v2" }
				open := func() error { return os.WriteFile(gate, nil, 0o600) }
				switch step {
				case "trial":
					next["gate"] = []byte(gate)
					reached = func() bool { return strings.Contains(testapp.ReadFileOr(m.app(outputName), ""), "starting v2") }
				case "post-hook":
					edit = func(g *starling.Goal) {
						g.Deploy.Hooks.Post = []string{"sh", "-c", "until test -e " + gate + "; do sleep 0.05; done"}
					}
				case "drain":
					open = m.holdRequest()
					reached = func() bool { return testapp.ReadFileOr(m.app(switchName), "") != "" && m.version() == "v2" }
				}
				seq := m.submit(next, method.edit, edit)
				testenv.Until(t, time.Minute, "the switch reaches the "+step, reached)
				pid := m.fresh("/pid")
				m.stop()
				r.leader.forget()
				m.start()
				if err := open(); err != nil {
					t.Error(err)
				}
				m.await(seq, starling.MachineHealthy)
				if m.version() != "v2" || m.current("version") != "v2" || step == "drain" && m.fresh("/pid") != pid {
					t.Errorf("%s serves, current is %s, process %s was %s", m.version(), m.current("version"), m.fresh("/pid"), pid)
				}
				if keepers, err := filepath.Glob(m.app("keeper-*")); err != nil || len(keepers) != 1 {
					t.Errorf("keepers: %v, %v", keepers, err)
				}
			})
		}
	}
}

// holdRequest starts a request that the running release answers only when finish is called.
func (m *machine) holdRequest() (finish func() error) {
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", m.port))
	if err != nil {
		m.r.t.Fatal(err)
	}
	fmt.Fprint(conn, "POST /upload HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 2\r\n\r\na")
	testenv.Until(m.r.t, time.Minute, "the request has arrived", func() bool {
		return strings.Contains(testapp.ReadFileOr(m.app(outputName), ""), "upload begins")
	})
	return func() error {
		defer conn.Close()
		fmt.Fprint(conn, "b")
		if answer, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(answer), "got ab") {
			return fmt.Errorf("the held request got %q: %w", answer, err)
		}
		return nil
	}
}

func TestProxyBalancesOutlivesTheAgentAndIsRestarted(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t)) // root or not
	copies := func(g *starling.Goal) {
		g.Deploy.Processes = map[string]starling.Process{
			"web":    {Run: g.Deploy.Run, Health: g.Deploy.Health, Count: 2, Drain: testapp.Dur(time.Hour)},
			"worker": {Run: []string{"sleep", "1000"}},
		}
		g.Deploy.Run, g.Deploy.Health, g.Deploy.ListenAddress = nil, nil, "127.0.0.1"
	}
	rep := m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied, copies)
	if s := rep.Serves.Processes; len(s) != 1 || s[0].Ports[""] != m.port {
		t.Errorf("endpoints: %+v", s)
	}
	if all, err := sockets.Listeners(uint16(m.port)); err != nil || len(all) != 1 || !all[0].At.Addr().IsLoopback() {
		t.Errorf("listeners: %+v, %v", all, err)
	}
	m.stop()
	m.keepConnection()
	pids := map[int]bool{}
	for range 10 {
		pids[m.pid()] = true
	}
	if len(pids) != 2 {
		t.Errorf("without the agent, processes %v answer", pids)
	}
	m.start()
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, proxied, copies) // the idle connection does not hold up the drain
	status, err := proxy.Client(m.app(fmt.Sprint("proxy-", m.port))).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if uid := runsAs(t, status.PID); uid == 0 {
		t.Error("the proxy runs as root")
	}
	if err := syscall.Kill(status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, time.Minute, "a new proxy serves", func() bool { return !testapp.Alive(status.PID) && m.version() == "v2" })
}

func TestMethodCanChange(t *testing.T) {
	_, m := sharing(t)
	for i, method := range []int{0, 2, 0, 3, 2, 3} {
		version := fmt.Sprint("v", i)
		m.deploy(smallFiles("crash", "crash"), starling.MachineFailed, overlapping[method].edit)
		if i > 0 && m.version() != fmt.Sprint("v", i-1) {
			t.Errorf("after a failed change to %s: %s", overlapping[method].name, m.version())
		}
		if m.deploy(smallFiles(version, overlapping[method].mode), starling.MachineHealthy, overlapping[method].edit); m.version() != version {
			t.Errorf("after the change to %s: %s", overlapping[method].name, m.version())
		}
	}
}

func TestStopSignalToTheMainProcessOnly(t *testing.T) {
	_, m := sharing(t)
	master := func(g *starling.Goal) {
		g.Deploy.Health, g.Deploy.StopScope, g.Deploy.StopTimeout = nil, starling.StopMain, testapp.Dur(time.Minute)
		g.Deploy.Run = []string{"sh", "-c", `trap 'touch asked' TERM; sh -c 'echo job runs; until test -e asked; do sleep 0.05; done' &
			job=$!; wait $job; wait $job; echo "job ended with $?"`}
	}
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, master)
	output := func() string { return testapp.ReadFileOr(m.app(outputName), "") }
	testenv.Until(t, time.Minute, "the job runs", func() bool { return strings.Contains(output(), "job runs") })
	if m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy); !strings.Contains(output(), "job ended with 0") {
		t.Errorf("output: %s", output())
	}
}

func TestHealthCheckHeadersAndRestart(t *testing.T) {
	_, m := sharing(t)
	private := func(g *starling.Goal) { g.Deploy.Health.HTTP = "http://127.0.0.1:$PORT/private" }
	m.deploy(smallFiles("v1", "ok"), starling.MachineFailed, private, failsSoon)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, private, func(g *starling.Goal) {
		g.Deploy.Health.Headers = map[string]string{"Host": "shop.example", "X-App": "$STARLING_APP"}
	})
	m.deploy(smallFiles("v3", "ok"), starling.MachineHealthy, func(g *starling.Goal) { g.Deploy.Health.RestartAfter = testapp.Dur(time.Second) })
	pid := m.fresh("/pid")
	m.fresh("/sicken")
	testenv.Until(t, time.Minute, "it is restarted", func() bool {
		return strings.Contains(m.report().Reason, "restart_after") && m.fresh("/healthz") == "v3"
	})
	if m.fresh("/pid") == pid {
		t.Error("the same process answers")
	}
}

// A killed agent leaves an uncommitted release that already serves. Removing the record of the switch has the same effect.
func TestUncommittedReleaseIsDrainedBeforeThePreviousOneReturns(t *testing.T) {
	for name, edit := range map[string]func(*starling.Goal){"standby socket": defaults, "proxy": proxied} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			alone := func(g *starling.Goal) { g.Deploy.Alone, g.Deploy.Drain = true, testapp.Dur(time.Hour) }
			m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, edit, alone)
			record := testapp.ReadFileOr(m.app(recordName), "")
			m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, edit, alone)
			finish := m.holdRequest()
			m.stop()
			if err := errors.Join(os.Remove(m.app(switchName)), os.WriteFile(m.app(recordName), []byte(record), 0o600)); err != nil {
				t.Fatal(err)
			}
			r.leader.setDown(true)
			m.start()
			answer := make(chan string, 1)
			testenv.Until(t, time.Minute, "new connections wait", func() bool {
				go func() { answer <- m.version() }()
				select {
				case got := <-answer:
					if got != "v2" {
						t.Fatalf("during the drain: %s", got)
					}
					return false
				case <-time.After(2 * time.Second):
					return true
				}
			})
			if err := finish(); err != nil {
				t.Error(err)
			}
			if got := <-answer; got != "v1" && got != "v2" { // v2 if it was merely slow
				t.Errorf("the waiting connection got %s", got)
			}
			testenv.Until(t, time.Minute, "v1 is back", func() bool { return m.version() == "v1" })
		})
	}
}
