package agent

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// asServer is a caller whom the machine of a test may answer.
func asServer() starling.Identity {
	return starling.Identity{Cluster: "test", Region: "here", Name: "s1", Roles: []starling.Role{starling.RoleServer}}
}

// askDesk puts one question to a machine.
func askDesk(t *testing.T, m *machine, by starling.Identity, route, query, body string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.agent.AppHandler().ServeHTTP(w, r.WithContext(starling.WithIdentity(r.Context(), by)))
	}))
	defer srv.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience(t, 20*time.Second))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, srv.URL+path+"?"+query, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	res, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var b bytes.Buffer
	if _, err := b.ReadFrom(res.Body); err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, b.String()
}

func TestOnlyServersOfTheRegionAskAboutApps(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	elsewhere, machine := asServer(), asServer()
	elsewhere.Region, machine.Roles = "there", []starling.Role{starling.RoleMachine}
	for _, tc := range []struct {
		by           starling.Identity
		route, query string
		status       int
		want         string
	}{
		{asServer(), rpc.RouteMachineApp, "machine=m1&app=hello", http.StatusOK, `{"deployment":"d1","well":true}`},
		{asServer(), rpc.RouteMachineOutput, "machine=m1&app=hello&tail=1", http.StatusOK, "starting 1 as hello"},
		{elsewhere, rpc.RouteMachineOutput, "machine=m1&app=hello&tail=1", http.StatusForbidden, "not a server of region here"},
		{machine, rpc.RouteMachineRun, "machine=m1&app=hello", http.StatusForbidden, "not a server"},
		{asServer(), rpc.RouteMachineApp, "machine=m2&app=hello", http.StatusServiceUnavailable, "machine m1 received a request meant for"},
		{asServer(), rpc.RouteMachineApp, "machine=m1&app=nope", http.StatusNotFound, "never run"},
		{asServer(), rpc.RouteMachineApp, "machine=m1&app=..", http.StatusBadRequest, "app"},
		{asServer(), rpc.RouteMachineOutput, "machine=m1&app=hello&tail=-1", http.StatusBadRequest, "tail"},
		{asServer(), rpc.RouteMachineOutput, "machine=m1&app=hello&tail=1&after=zz", http.StatusBadRequest, "after"},
	} {
		if status, text := askDesk(t, m, tc.by, tc.route, tc.query, `{"command":["true"]}`); status != tc.status || !strings.Contains(text, tc.want) {
			t.Errorf("%s %s by %s: %d %s", tc.route, tc.query, tc.by, status, text)
		}
	}
}

// What runs beside an app ends when another release takes over, and says why.
func TestCommandEndsWithItsRelease(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	next := goal(2, r.push(versionFiles("2", "ok")), running(t))
	go func() {
		waitUntil(testenv.Patience(t, time.Minute), func() bool { return exists(m.app("data", "started")) })
		r.leader.setGoal(next)
	}()
	status, text := askDesk(t, m, asServer(), rpc.RouteMachineRun, "machine=m1&app=hello", `{"command":["sh","-c","touch $STARLING_DATA_DIR/started; exec sleep 1000"]}`)
	if status != http.StatusOK || !strings.Contains(text, `"status":143,"reason":"signal: terminated: the release it ran alongside has stopped"`) {
		t.Errorf("%d %s", status, text)
	}
	m.await(2, starling.MachineHealthy)
}

// A command has what the release has: its user, who may open its standard error by name, and its limits.
func TestCommandRunsAsItsRelease(t *testing.T) {
	t.Parallel()
	program, open := openToAll(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", open, kept(t))
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), func(g *starling.Goal) {
		g.Deploy.Run, g.Deploy.User = []string{program, "helper-serve"}, "nobody"
		g.Deploy.Limits = &starling.Limits{MemoryMB: 1024, OpenFiles: 200}
	}))
	m.await(1, starling.MachineHealthy)
	who, err := proc.LookUpUser("nobody")
	if err != nil {
		t.Fatal(err)
	}
	status, text := askDesk(t, m, asServer(), rpc.RouteMachineRun, "machine=m1&app=hello", `{"command":["sh","-c","echo complaint >/dev/stderr; echo $(cat version)$(ulimit -n); exit $(($(id -u) == `+fmt.Sprint(who.Uid)+`))"]}`)
	if status != http.StatusOK || !strings.Contains(text, `"stderr":"`+base64.StdEncoding.EncodeToString([]byte("complaint\n"))) ||
		!strings.Contains(text, `"stdout":"`+base64.StdEncoding.EncodeToString([]byte("1200\n"))) || !strings.Contains(text, `"status":1}`) {
		t.Errorf("%d %s", status, text)
	}
}

func TestProcessesOfAnAppAreToldApart(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	r.leader.setGoal(goal(1, r.push(versionFiles("1", "ok")), shop(m)))
	m.await(1, starling.MachineHealthy)
	for _, tc := range []struct{ route, query, body, want string }{
		{rpc.RouteMachineOutput, "&tail=9&process=worker", "", `{"text":"worker | working on 1\n"`},
		{rpc.RouteMachineOutput, "&tail=1&process=web", "", `{"text":"web | starting 1 as hello`},
		{rpc.RouteMachineRun, "", `{"command":["sh","-c","exit ${#STARLING_PROCESS}"]}`, `"status":3}`},
		{rpc.RouteMachineRun, "", `{"process":"worker","command":["sh","-c","exit ${#STARLING_PROCESS}"]}`, `"status":6}`},
		{rpc.RouteMachineRun, "", `{"process":"nope","command":["true"]}`, "runs no process nope"},
	} {
		if _, text := askDesk(t, m, asServer(), tc.route, "machine=m1&app=hello"+tc.query, tc.body); !strings.Contains(text, tc.want) {
			t.Errorf("%s %s %s: %s", tc.route, tc.query, tc.body, text)
		}
	}
}
