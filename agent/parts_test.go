package agent

import (
	"os"
	"path/filepath"
	"slices"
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

// shop is an app of a server at the machine's port and a worker, which notes its number in the data folder and ends when the file
// "die" is there.
func shop(m *machine, edit ...func(web, worker *starling.Process)) func(*starling.Goal) {
	return func(g *starling.Goal) {
		running(m.r.t)(g)
		web := starling.Process{Run: g.Deploy.Run, Health: g.Deploy.Health, Port: m.port, Drain: testapp.Dur(time.Second)}
		worker := starling.Process{Run: []string{"/bin/sh", "-c", `echo working on $(cat version); test "$(cat mode)" = crash && exit 4
			echo $$ > $STARLING_DATA_DIR/worker.$STARLING_GENERATION; while ! test -e $STARLING_DATA_DIR/die; do sleep 0.05; done; exit 5`}}
		for _, f := range edit {
			f(&web, &worker)
		}
		g.Deploy.Run, g.Deploy.Health = nil, nil
		g.Deploy.Restart = &starling.Restart{Delay: testapp.Dur(300 * time.Millisecond)}
		g.Deploy.Processes = map[string]starling.Process{"web": web, "worker": worker}
	}
}

// worker returns the number of the process that a generation's worker has noted; 0: none.
func (m *machine) worker(seq int) int {
	n, _ := strconv.Atoi(strings.TrimSpace(testapp.ReadFileOr(m.app("data", "worker.1."+strconv.Itoa(seq)), "")))
	return n
}

func TestSeveralProcessesOfARelease(t *testing.T) {
	r, m := sharing(t)
	v1, v2, bad := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok")), r.push(versionFiles("v3", "crash"))
	r.leader.setGoal(goal(1, v1, running(t), func(g *starling.Goal) { g.Deploy.Drain = testapp.Dur(time.Second) })) // one process
	m.await(1, starling.MachineHealthy)
	a := m.ask()
	defer a.stop()
	r.leader.setGoal(goal(2, v2, shop(m)))
	m.await(2, starling.MachineHealthy)
	first := m.worker(2)
	if !m.serves("v2") || !testapp.Alive(first) {
		t.Errorf("after the change to two processes: worker %d", first)
	}
	r.leader.setGoal(goal(3, v1, shop(m, func(web, _ *starling.Process) { web.Ports = map[string]int{"admin": 0} }), func(g *starling.Goal) {
		g.Deploy.Hooks.Pre = []string{"/usr/bin/test", "$PORT_ADMIN", "-gt", "0"} // which the worker has not
	}))
	m.await(3, starling.MachineHealthy)
	second, web := m.worker(3), m.pid()
	if !m.serves("v1") || !testapp.Alive(second) || testapp.Alive(first) {
		t.Errorf("after a switch: worker %d, the one before %d", second, first)
	}
	m.stop()
	m.start()
	testenv.Until(t, 30*time.Second, "the agent speaks again", func() bool { return len(r.leader.states("m1", "hello", 3)) > 1 })
	r.leader.setGoal(goal(4, bad, shop(m, func(web, _ *starling.Process) { web.Run = []string{testapp.Helper(t), "helper-serve", "whole"} })))
	rep := m.await(4, starling.MachineFailed)
	if !strings.HasPrefix(rep.Reason, "process ") {
		t.Errorf("reason: %s", rep.Reason)
	}
	if m.pid() != web || !testapp.Alive(second) {
		t.Error("a release that failed has touched the one before, or the agent's new start has")
	}
	a.check(t)

	serves := func(ailing bool) bool {
		s := m.report().Serves
		return s != nil && len(s.Processes) == 1 && s.Processes[0].Name == "web" && s.Processes[0].Ports[""] == m.port && s.Processes[0].Ailing == ailing
	}
	r.leader.setGoal(goal(5, v2, shop(m)))
	m.await(5, starling.MachineHealthy)
	if err := os.WriteFile(m.app("data", "die"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.awaitReport("the worker's crash", func(rep starling.MachineReport) bool {
		return rep.State == starling.MachineActivating && rep.Ailing && strings.HasPrefix(rep.Reason, "process worker: the process has exited: exit status 5")
	})
	if !serves(false) {
		t.Errorf("web serves all the same: %+v", m.report().Serves)
	}
	a = m.ask()
	defer a.stop()
	r.leader.setGoal(goal(6, v1, shop(m, func(_, worker *starling.Process) { worker.Run = []string{"/bin/sleep", "1000"} }))) // which mends it
	m.await(6, starling.MachineHealthy)
	r.leader.setGoal(goal(7, v1, running(t), func(g *starling.Goal) { g.Deploy.Port = m.port }))
	m.await(7, starling.MachineHealthy)
	if !m.serves("v1") || testapp.Alive(m.worker(5)) {
		t.Error("after the change back to one process")
	}
	a.check(t)
	log := testapp.ReadFileOr(m.app(outputName), "")
	for _, line := range []string{"\nweb | starting v2 as hello", "worker | working on v2\n", "\nstarting v1 as hello"} {
		if !strings.Contains("\n"+log, line) {
			t.Errorf("the log lacks %q:\n%s", line, log)
		}
	}
}

// A process that must not run twice is replaced when all others of the next release are well. Where it fails, the one before comes back.
func TestOneProcessOfSeveralRunsAlone(t *testing.T) {
	r, m := sharing(t)
	// The worker holds a lock, which only one can have.
	lock := filepath.Join(t.TempDir(), "lock")
	alone := func(web, worker *starling.Process) {
		worker.Alone = true
		worker.Run[2] = "mkdir " + lock + " || exit 9; trap 'rmdir " + lock + "' EXIT; trap 'exit 0' TERM; " + worker.Run[2]
		web.Run = []string{testapp.Helper(t), "helper-serve"}
	}
	v1, v2, bad := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok")), r.push(versionFiles("v3", "ok"))
	r.leader.setGoal(goal(1, v1, shop(m, alone)))
	m.await(1, starling.MachineHealthy)
	a := m.ask()
	defer a.stop()
	r.leader.setGoal(goal(2, v2, shop(m, alone)))
	m.await(2, starling.MachineHealthy)
	if !m.serves("v2") || !testapp.Alive(m.worker(2)) || testapp.Alive(m.worker(1)) {
		t.Errorf("workers %d and %d", m.worker(1), m.worker(2))
	}
	web, before := m.pid(), m.worker(2)
	r.leader.setGoal(goal(3, bad, shop(m, alone, func(_, worker *starling.Process) { worker.Run = []string{"/bin/sh", "-c", "echo no queue; exit 3"} })))
	rep := m.await(3, starling.MachineFailed)
	if !strings.HasPrefix(rep.Reason, "process worker: ") || !strings.Contains(rep.Reason, "no queue") {
		t.Errorf("reason: %s", rep.Reason)
	}
	if m.pid() != web {
		t.Error("web was touched")
	}
	testenv.Until(t, 30*time.Second, "the worker before runs again", func() bool { n := m.worker(2); return n != before && testapp.Alive(n) })
	a.check(t)
}

func TestCopiesOfAProcess(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	v1 := r.push(versionFiles("v1", "ok"))
	three := func(web, worker *starling.Process) { web.Count, web.Port, worker.Port = 3, 0, 0 }
	r.leader.setGoal(goal(1, v1, shop(m, three)))
	rep := m.await(1, starling.MachineHealthy)
	var ports []int
	for _, p := range rep.Serves.Processes {
		if p.Name == "web" {
			ports = append(ports, p.Ports[""])
		}
	}
	slices.Sort(ports)
	if len(slices.Compact(ports)) != 3 || !slices.Contains(ports, m.port) {
		t.Fatalf("three copies serve at %d; the machine's port is %d", ports, m.port)
	}
	first := m.port
	for _, m.port = range ports {
		env, err := m.get("/env")
		if err != nil || !strings.Contains(env, "STARLING_PROCESS=web") {
			t.Errorf("port %d: %v, %s", m.port, err, env)
		}
	}
	m.port = ports[2]
	_, _ = m.get("/die")
	m.awaitReport("the name of the copy that died", func(r starling.MachineReport) bool { return strings.HasPrefix(r.Reason, "process web") })
	m.port = first
	m.await(1, starling.MachineHealthy)

	// A process whose keeper has died while there was no agent is started again, and the others go on.
	web, worker := m.pid(), m.worker(1)
	m.stop()
	if err := syscall.Kill(proc.ParentOf(worker), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	m.start()
	testenv.Until(t, 30*time.Second, "the worker runs again", func() bool { n := m.worker(1); return n != worker && testapp.Alive(n) })
	if m.pid() != web {
		t.Error("web was started again, too")
	}

	// Where no two releases may run at once, all processes end before the next ones start, and come back if those fail.
	v2 := r.push(versionFiles("v2", "ok"))
	alone := func(g *starling.Goal) { g.Deploy.Alone = true }
	r.leader.setGoal(goal(2, v2, shop(m, three), alone))
	m.await(2, starling.MachineHealthy)
	if !m.serves("v2") || testapp.Alive(m.worker(1)) || !testapp.Alive(m.worker(2)) {
		t.Errorf("workers %d and %d", m.worker(1), m.worker(2))
	}
	r.leader.setGoal(goal(3, v1, shop(m, three, func(_, worker *starling.Process) { worker.Run = []string{"./nowhere"} }), alone))
	if rep := m.await(3, starling.MachineFailed); !strings.HasPrefix(rep.Reason, "process worker: ") || rep.Running != v2 {
		t.Errorf("%s runs: %s", rep.Running.Short(), rep.Reason)
	}
	testenv.Until(t, 30*time.Second, "all that ran before runs again", func() bool { return m.serves("v2") && testapp.Alive(m.worker(2)) })
}

func TestHooksRunWhenARepairRestartsAnUnchangedProcess(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	v1 := r.push(versionFiles("v1", "ok"))
	deploy := func(seq uint64, workers int) {
		r.leader.setGoal(goal(seq, v1, shop(m, func(_, worker *starling.Process) { worker.Count = workers }), func(g *starling.Goal) {
			g.Deploy.Hooks.Pre = []string{"/bin/sh", "-c", "echo pre >> $STARLING_DATA_DIR/hooks"}
			g.Deploy.Hooks.Post = []string{"/bin/sh", "-c", "echo post >> $STARLING_DATA_DIR/hooks"}
		}))
		m.await(seq, starling.MachineHealthy)
	}
	deploy(1, 1)
	deploy(2, 2)
	web := m.pid()
	if err := os.WriteFile(m.app(currentName, "version"), []byte("changed"), 0o600); err != nil {
		t.Fatal(err)
	}
	deploy(3, 3)
	if m.pid() == web || !m.serves("v1") {
		t.Error("web was not restarted from repaired files")
	}
	if got, want := testapp.ReadFileOr(m.app("data", "hooks"), ""), "pre\npost\npre\npost\n"; got != want {
		t.Errorf("hooks: %q, want %q", got, want)
	}
}
