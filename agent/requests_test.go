package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func analysed(g *starling.Goal) {
	g.Deploy.Switch, g.Deploy.Strategy.Traffic = starling.SwitchProxy, &starling.TrafficAnalysis{}
}

func (m *machine) send(path string, n int) {
	for range n {
		m.fresh(path)
	}
}

func (m *machine) awaitTotal(deployment string, requests, errors int64) starling.ReleaseTraffic {
	m.r.t.Helper()
	got := m.awaitReport("the requests are reported", func(r starling.MachineReport) bool {
		return r.Traffic.Of(deployment).Total.Requests >= requests
	}).Traffic.Of(deployment)
	if got.Total.Requests != requests || got.Total.Errors != errors {
		m.r.t.Fatalf("want %d requests and %d errors, got %+v", requests, errors, got)
	}
	return got
}

func TestRequestCountsFollowReleases(t *testing.T) {
	for name, edit := range map[string]func(*starling.Goal){"overlap": defaults, "copies": twoCopies, "stop first": func(g *starling.Goal) { g.Deploy.Alone = true }} {
		t.Run(name, func(t *testing.T) {
			testenv.Slow(t)
			_, m := sharing(t)
			switched := func(r starling.MachineReport, deployment, previous string, before int64) {
				t.Helper()
				got := r.Traffic.Of(deployment)
				if got.Machines != 1 || got.Total.Requests != 0 || got.Crashed != 0 || got.Previous != previous || got.Before.Requests != before {
					t.Fatalf("after the switch to %s: %+v", deployment, r.Traffic)
				}
			}
			v1 := m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied, edit)
			switched(v1, "d1", "", 0)
			started := strings.Count(testapp.ReadFileOr(m.app(outputName), ""), "starting v1")
			m.send("/fail", 3) // an error is counted before the client has it
			m.r.leader.setGoal(goal(2, v1.Running, running(t), analysed, edit))
			switched(m.await(2, starling.MachineHealthy), "d2", "d1", 3)
			if strings.Count(testapp.ReadFileOr(m.app(outputName), ""), "starting v1") != started {
				t.Error("the traffic block restarted the app")
			}
			m.send("/version", 4)
			m.deploy(smallFiles("bad", "crash"), starling.MachineFailed, analysed, edit)
			m.send("/fail", 1)
			if got := m.awaitTotal("d2", 5, 1); got.Crashed != 0 {
				t.Errorf("the failed release's exit is charged to the running one: %+v", got)
			}
			m.fresh("/die")
			m.until("the crash is reported", func() bool { return m.report().Traffic.Of("d2").Crashed == 1 })
			switched(m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, analysed, edit), "d4", "d2", 6)
			m.send("/fail", 2)
			m.r.leader.setGoal(goal(5, v1.Running, running(t), analysed, edit, func(g *starling.Goal) { g.Deployment = "d2" }))
			switched(m.await(5, starling.MachineHealthy), "d2", "d4", 2)
			if got := m.deploy(smallFiles("v3", "ok"), starling.MachineHealthy, tcpCheck, proxied).Traffic; got != nil {
				t.Errorf("a TCP proxy reports %+v", got)
			}
		})
	}
}

func TestRequestCountsAcrossRestarts(t *testing.T) {
	_, m := sharing(t)
	stream := m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, analysed).Traffic.Stream
	m.stop()
	m.send("/fail", 4)
	m.start()
	if got := m.awaitTotal("d1", 4, 4); got.Recent.Requests != 0 || got.Crashed != 0 || m.report().Traffic.Stream == stream {
		t.Errorf("after the agent's restart: %+v", got)
	}
	control := proxy.Client(m.app(fmt.Sprint("proxy-", m.port)))
	for i, end := range []func(pid int) error{
		func(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) },
		func(int) error { m.send("/version", 1); return control.Retire() },
	} {
		old, err := control.Status(t.Context())
		if err != nil || end(old.PID) != nil {
			t.Fatal(old, err)
		}
		m.until("the proxy is replaced", func() bool { now, err := control.Status(t.Context()); return err == nil && now.PID != old.PID })
		m.send("/version", 2)
		if got := m.awaitTotal("d1", int64(6+3*i), 4); got.Recent.Requests != int64(2+3*i) {
			t.Errorf("after the proxy's restart: %+v", got)
		}
	}
}

func TestAccessLogSurvivesAFullDiskAndIsRemovedWithTheApp(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, analysed, func(g *starling.Goal) { g.Deploy.Proxy = &starling.Proxy{AccessLog: true} })
	if err := os.Symlink("/dev/full", m.app(accessLogName)); err != nil {
		t.Fatal(err)
	}
	for i := range int64(2) {
		m.version()
		m.awaitTotal("d1", i+1, 0)
	}
	if err := os.Remove(m.app(accessLogName)); err != nil {
		t.Fatal(err)
	}
	m.fresh("/fail?token=secret")
	m.until("the request is logged", func() bool {
		return strings.Contains(testapp.ReadFileOr(m.app(accessLogName), ""), `client=127.0.0.1 method="POST" path="/fail" status=500`)
	})
	m.version()
	m.r.leader.setGoal(goal(2, starling.Digest{}, func(g *starling.Goal) { g.Deleted, g.Wipe = true, true }))
	m.until("the app's directory is gone", func() bool { _, err := os.Stat(m.app()); return os.IsNotExist(err) })
}

func TestAdoptedProcessIsJudgedBeforeItsFirstCheck(t *testing.T) {
	_, m := sharing(t)
	gate := filepath.Join(t.TempDir(), "gate")
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, analysed, func(g *starling.Goal) {
		h := g.Deploy.Health
		h.HTTP, h.Exec = "", []string{"sh", "-c", `while test -e "$0"; do echo waiting >"$0.seen"; sleep 0.1; done`, gate}
		h.Timeout, g.Deploy.Proxy = starling.Duration(time.Minute), &starling.Proxy{Protocol: starling.ProxyHTTP}
	})
	m.stop()
	if err := os.WriteFile(gate, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.until("the first check runs", func() bool { return testapp.ReadFileOr(gate+".seen", "") != "" })
	m.send("/fail", 3)
	time.Sleep(2 * time.Second) // a shorter start would not hide the requests
	if err := os.Remove(gate); err != nil {
		t.Fatal(err)
	}
	m.awaitTotal("d1", 3, 3)
}

func TestTrafficBeforeTheSwitchSurvivesARestart(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, analysed)
	m.send("/fail", 3)
	m.awaitTotal("d1", 3, 3)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, analysed)
	m.stop()
	m.send("/version", 1)
	m.start()
	if got := m.awaitTotal("d2", 1, 0); got.Before.Errors != 3 || got.Previous != "d1" {
		t.Errorf("%+v", got)
	}
}
