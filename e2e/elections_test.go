package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var electionSeed = flag.Uint64("elections.seed", 1, "chooses how and when TestAnswersAreTrueDuringElections changes the leader")

// electing is a region whose leader is replaced during each command.
type electing struct {
	*cluster
	random   *rand.Rand
	machines []*devcluster.Proc
}

// The truth is what the machines' files say: they are all alive throughout, and only commands stop their app.
func TestAnswersAreTrueDuringElections(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Workers: 1, Machines: 3})
	e := &electing{c, rand.New(rand.NewPCG(*electionSeed, 0)), c.w.WithRole(starling.RoleMachine)}
	var addresses []string
	for _, p := range c.w.WithRole(starling.RoleServer) {
		addresses = append(addresses, "http://"+p.HTTP)
	}
	setenv(t, "STARLING_ADDR", strings.Join(addresses, ","))
	api, r := c.apis["r1"], newRepo(t)
	c.apply(api, r.app("web", func(a *starling.App) {
		a.Deploy.Targets, a.Deploy.DeregisterDelay = "", starling.Duration(4*time.Second)
	}))
	c.deploy(api, "web", r.commit(release("v1", true)), starling.PhaseSucceeded)

	drained := e.machines[e.random.IntN(len(e.machines))]
	e.during("node", "drain", drained.Name, "--wait", "2m")
	if got := current(drained, "web"); got != "" {
		t.Fatalf("the drain has ended, and %s runs %s", drained.Name, got)
	}
	mustCLI(t, "node", "undrain", drained.Name)
	c.everywhere("web", "v1")
	for _, step := range []struct {
		command []string
		want    string
	}{
		{[]string{"deploy", "web", "--sha", r.commit(release("v2", true))}, "v2"},
		{[]string{"rollback", "web"}, "v1"},
		{[]string{"app", "stop", "web"}, ""},
	} {
		e.during(step.command...)
		for _, m := range e.machines {
			if got := current(m, "web"); got != step.want {
				t.Fatalf("%v has ended, and %s runs %q", step.command, m.Name, got)
			}
		}
	}
}

// during runs a command that must succeed, while the leader is killed or frozen. It checks the new leader's first answers.
func (e *electing) during(command ...string) {
	e.t.Helper()
	leader, _ := e.leader()
	delay, fault := time.Duration(e.random.Int64N(int64(1500*time.Millisecond))), []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP}[e.random.IntN(2)]
	e.t.Logf("seed %d: %s is %s %s after the start of %v", *electionSeed, leader.Name, fault, delay, command)
	failure := make(chan string, 1)
	go func() {
		if _, said, code := cli(e.t, command...); code != 0 {
			failure <- fmt.Sprintf("exit %d: %s", code, said)
		}
		close(failure)
	}()
	time.Sleep(delay)
	if err := leader.Send(fault); err != nil {
		e.t.Fatal(err)
	}
	for _, p := range e.w.WithRole(starling.RoleServer) {
		if p != leader {
			e.checkAnswers("--addr=http://" + p.HTTP)
		}
	}
	e.kill(leader)
	e.again(leader)
	if said := <-failure; said != "" {
		e.t.Fatalf("%v: %s", command, said)
	}
}

// checkAnswers accepts an error or "not known yet", but nothing that is false.
func (e *electing) checkAnswers(server string) {
	e.t.Helper()
	ask := func(into any, command ...string) {
		out, _, code := cli(e.t, append(command, "--json", server)...)
		if err := json.Unmarshal([]byte(out), into); code == 0 && err != nil {
			e.t.Fatalf("%v: %v", command, err)
		}
	}
	var dead []starling.NodeStatus
	if ask(&dead, "node", "list", "--role=machine", "--state=dead"); len(dead) > 0 {
		e.t.Errorf("%d machines are called dead", len(dead))
	}
	var cells []starling.CellStatus
	ask(&cells, "cell", "list")
	for _, c := range cells {
		if c.SilentMS >= 0 && c.Alive != c.Machines {
			e.t.Errorf("%d of %d machines are called alive", c.Alive, c.Machines)
		}
	}
	var app starling.AppStatus
	if ask(&app, "status", "web"); app.Condition == starling.ConditionDown {
		e.t.Error("the app is called down")
	}
	if out, _, _ := cli(e.t, "status", server); strings.Contains(out, "machines are absent") {
		e.t.Errorf("machines are called absent:\n%s", out)
	}
}
