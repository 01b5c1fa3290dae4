package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	commands "github.com/starlingdeploy/starling/cmd/cli"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// wholeApp is an app whose programs note their starts in a file that all machines share.
type wholeApp struct {
	*cluster
	dir      string
	versions int
}

func newWholeApp(c *cluster) *wholeApp {
	dir, err := os.MkdirTemp("", "starling-notes-")
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	notes := filepath.Join(dir, "notes")
	if err := errors.Join(os.Chmod(dir, 0o777), os.WriteFile(notes, nil, 0o666), os.Chmod(notes, 0o666)); err != nil {
		c.t.Fatal(err)
	}
	c.use(c.w.WithRole(starling.RoleServer)[0])
	return &wholeApp{cluster: c, dir: dir}
}

// configure applies an app file with the given lines in its deploy block.
func (a *wholeApp) configure(deploy string) {
	a.t.Helper()
	text := fmt.Sprintf("app \"shop\" {\n deploy {\n keep = 1\n env = { NOTES = %q }\n secrets = [\"TOKEN\"]\n%s\n}\n}\n", a.dir, deploy)
	mustCLI(a.t, "app", "apply", testenv.WriteFile(a.t, "shop.hcl", text))
}

// deployNext deploys new files.
func (a *wholeApp) deployNext() {
	a.t.Helper()
	if a.versions++; a.versions == 1 {
		if _, err := a.apis["r1"].SetSecret(a.t.Context(), "shop", "TOKEN", []byte("correct-horse")); err != nil {
			a.t.Fatal(err)
		}
	}
	dir := a.t.TempDir()
	for name, text := range map[string]string{
		"version": fmt.Sprint("v", a.versions),
		"note":    "#!/bin/sh\necho \"$*\" >>$NOTES/notes\n",
		"serve":   "#!/bin/sh\n[ ! -e $NOTES/fail-$STARLING_COPY ] || exit 1\n./note $STARLING_PROCESS.$STARLING_COPY@$STARLING_NODE\nexec sleep 100000\n",
		"wait":    "#!/bin/sh\n./note began\nuntil rm $NOTES/go 2>/dev/null; do sleep 0.1; done\necho $(cat version) $TOKEN ${#TOKEN}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			a.t.Fatal(err)
		}
	}
	record, err := push(a.t, a.apis["r1"], "shop", dir)
	if err != nil {
		a.t.Fatal(err)
	}
	mustCLI(a.t, "deploy", "shop", "--artifact", record.Digest.String())
}

// retry repeats a command until it succeeds, and returns its standard output.
func (a *wholeApp) retry(args ...string) (out string) {
	a.t.Helper()
	a.eventually(time.Minute, func() error {
		var errs string
		var code int
		if out, errs, code = cli(a.t, args...); code != 0 {
			return fmt.Errorf("starling %q: %s", args, errs)
		}
		return nil
	})
	return out
}

func (a *wholeApp) touch(name string) {
	if err := os.WriteFile(filepath.Join(a.dir, name), nil, 0o666); err != nil {
		a.t.Fatal(err)
	}
}

// noted expects exactly these notes since the last call, in any order.
func (a *wholeApp) noted(want ...string) {
	a.t.Helper()
	name := filepath.Join(a.dir, "notes")
	slices.Sort(want)
	a.eventually(20*time.Second, func() error {
		text, err := os.ReadFile(name)
		if got := slices.Sorted(strings.FieldsSeq(string(text))); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("noted %q, want %q: %w", got, want, err)
		}
		return nil
	})
	if err := os.Truncate(name, 0); err != nil {
		a.t.Fatal(err)
	}
}

// processes expects that so many of the app's programs run.
func (a *wholeApp) processes(want int) {
	a.t.Helper()
	a.eventually(20*time.Second, func() error {
		all, _ := filepath.Glob("/proc/[0-9]*/environ")
		all = slices.DeleteFunc(all, func(name string) bool {
			env, _ := os.ReadFile(name)
			return !strings.Contains(string(env), "NOTES="+a.dir+"\x00")
		})
		if len(all) != want {
			return fmt.Errorf("%d processes run, want %d", len(all), want)
		}
		return nil
	})
}

func (a *wholeApp) restartAgent(m *devcluster.Proc) {
	a.kill(m)
	a.again(m)
	a.retry("run", "shop", "--node", m.Name, "--", "true")
}

func TestProcessesArePlacedAndScaledAlone(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := newWholeApp(asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 3}))
	machines := a.w.WithRole(starling.RoleMachine)
	both, other := machines[0].Name, machines[1].Name
	frontTargets := "name == " + both
	configure := func(worker string) {
		a.configure(fmt.Sprintf(`process "front" {
			  run = ["./serve"]
			  targets = %q
			  ports = { admin = 0 }
			}
			process "worker" {
			  run = ["./serve"]
			  targets = "name in (%s, %s)"
			  %s
			}
			hooks {
			  pre = ["./note", "pre"]
			  post = ["./note", "post"]
			  deregister = ["./note", "deregister"]
			  deployment { pre = ["true"] }
			}`, frontTargets, both, other, worker))
	}
	last := func() *starling.Deployment {
		all, err := a.apis["r1"].Deployments(t.Context(), starling.DeploymentFilter{App: "shop", Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		return all[0]
	}
	change := func(worker string, migrations int) {
		t.Helper()
		configure(worker)
		if _, errs, _ := cli(t, "status", "shop"); !strings.Contains(errs, "does not run with its applied settings: deploy.process.worker") {
			t.Errorf("status does not name the change: %s", errs)
		}
		mustCLI(t, "deploy", "shop", "--current")
		if d := last(); len(d.Hooks) != migrations || d.Machines.Target != 2 {
			t.Errorf("%q: %d migrations, on %d machines", worker, len(d.Hooks), d.Machines.Target)
		}
	}
	hooks := []string{"pre", "pre", "post", "post"}
	configure("")
	a.deployNext()
	a.noted(append(hooks, "front.1@"+both, "worker.1@"+both, "worker.1@"+other)...)
	if got := current(machines[2], "shop"); got != "" {
		t.Errorf("a machine without a process has release %s", got)
	}
	for range 5 {
		if out := mustCLI(t, "run", "shop", "--process", "front", "--", "printenv", "STARLING_NODE"); out != both+"\n" {
			t.Errorf("a command for one process ran on %s", out)
		}
	}

	change("count = 2", 0)
	a.noted("worker.2@"+both, "worker.2@"+other)
	change("count = 3", 0)
	a.noted("worker.3@"+both, "worker.3@"+other)
	a.restartAgent(machines[0])
	a.processes(7)

	a.touch("fail-4")
	configure("count = 4")
	if _, _, code := cli(t, "deploy", "shop", "--current"); code == 0 {
		t.Error("a copy that cannot start was deployed")
	}
	change("", 0)
	a.processes(3)
	a.noted()

	change(`env = { QUEUE = "mail" }`, 1)
	a.noted("pre", "post", "worker.1@"+both, "worker.1@"+other) // hooks belong to a machine's first process
	a.processes(3)

	if _, errs, code := cli(t, "node", "drain", both); code == 0 || !strings.Contains(errs, "--force") {
		t.Errorf("a drain of a process's only machine: exit %d: %s", code, errs)
	}
	mustCLI(t, "node", "drain", both, "--force", "--wait", "4m")
	if _, errs, _ := cli(t, "status", "shop"); !strings.Contains(errs, "process front of app shop runs nowhere") {
		t.Errorf("status does not show that: %s", errs)
	}
	mustCLI(t, "node", "undrain", both)
	a.noted("deregister", "pre", "post", "front.1@"+both, "worker.1@"+both)

	frontTargets = "name == nowhere"
	configure(`env = { QUEUE = "mail" }`)
	if _, errs, code := cli(t, "deploy", "shop", "--current"); code == 0 || !strings.Contains(errs, "process front would run nowhere") {
		t.Errorf("targets without a machine: exit %d: %s", code, errs)
	}
	frontTargets = "name == " + machines[2].Name
	configure(`env = { QUEUE = "mail" }`)
	mustCLI(t, "deploy", "shop", "--current")
	a.noted(append(hooks, "deregister", "worker.1@"+both, "front.1@"+machines[2].Name)...)
	mustCLI(t, "rollback", "shop")
	if got := last().Spec.Deploy.Processes["front"].Targets; got != frontTargets {
		t.Errorf("a rollback has moved a process to %s", got)
	}
}

func TestScheduledJobsOutliveChanges(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := newWholeApp(asProcesses(t, devcluster.Size{Regions: 1, Servers: 3, Caches: 1, Machines: 2}))
	a.configure(`run = ["sleep", "100000"]
		job "tick" {
		  schedule = "* * * * *"
		  run = ["sh", "-c", "echo $STARLING_RUN >>$NOTES/ticks"]
		}
		job "long" {
		  schedule = "0 0 29 2 *"
		  run = ["./wait"]
		}
		job "slow" {
		  schedule = "0 0 29 2 *"
		  run = ["sh", "-c", "echo working; sleep 1000"]
		  timeout = "1s"
		}`)
	a.deployNext()
	runs := func(job string) (all []starling.JobRun) {
		a.eventually(time.Minute, func() (err error) {
			all, err = a.apis["r1"].JobRuns(t.Context(), "shop", job)
			return err
		})
		return all
	}
	start := func() (machine *devcluster.Proc) {
		a.retry("job", "run", "shop", "long", "--detach")
		a.noted("began")
		return a.w.Named(runs("long")[0].Machine)
	}
	ends := func(want starling.JobRunState, output string) {
		t.Helper()
		a.eventually(time.Minute, func() error {
			if run := runs("long")[0]; run.Open() {
				return fmt.Errorf("%+v", run)
			}
			return nil
		})
		if run, out := runs("long")[0], a.retry("job", "logs", "shop", "long"); run.State != want || !strings.HasSuffix(out, output) {
			t.Fatalf("%+v has printed %q, want %s and %q", run, out, want, output)
		}
	}

	machine := start()
	if _, errs, code := cli(t, "job", "run", "shop", "long"); code == 0 || !strings.Contains(errs, "has not ended") {
		t.Errorf("a second run at once: exit %d: %s", code, errs)
	}
	a.deployNext()
	a.restartAgent(machine)
	a.deployNext()
	a.deployNext()
	mustCLI(t, "rollback", "shop")
	leader, _ := a.leader()
	a.kill(leader)
	a.again(leader)
	a.touch("go")
	ends(starling.JobSucceeded, "v1 *** 13\n")

	machine = start()
	a.retry("node", "drain", machine.Name)
	time.Sleep(3 * time.Second) // for a drain that does not wait
	a.touch("go")
	ends(starling.JobSucceeded, "v3 *** 13\n")

	if out, errs, code := cli(t, "job", "run", "shop", "slow"); code != 1 || out != "working\n" || !strings.Contains(errs, "timed out after 1s") {
		t.Errorf("a run that takes too long: exit %d: %s%s", code, out, errs)
	}
	for _, args := range [][]string{{"status"}, {"status", "shop"}} {
		if out, errs, _ := cli(t, args...); !strings.Contains(out+errs, "of job slow failed") {
			t.Errorf("%s does not show the failure: %s%s", args, out, errs)
		}
	}
	leader, _ = a.leader()
	if metrics := a.answerOf(leader, "/v1/metrics")(); !strings.Contains(metrics, `starling_scheduled_job_failing{app="shop",scheduled_job="slow"} 1`) {
		t.Error("no metric shows the failure")
	}

	a.eventually(3*time.Minute, func() error {
		var succeeded []string
		all := runs("tick")
		for i, run := range slices.Backward(all) {
			if i > 0 && all[i-1].Due.Sub(run.Due) != time.Minute {
				t.Fatalf("a minute has no record: %+v", all)
			}
			if run.State == starling.JobSucceeded {
				succeeded = append(succeeded, run.ID)
			}
		}
		if text, _ := os.ReadFile(filepath.Join(a.dir, "ticks")); len(succeeded) == 0 || !slices.Equal(strings.Fields(string(text)), succeeded) {
			return fmt.Errorf("the runs %q have the records %+v", text, all)
		}
		return nil
	})

	if start() == machine {
		t.Error("a run began on a drained machine")
	}
	mustCLI(t, "app", "stop", "shop")
	ends(starling.JobFailed, "")
	a.processes(0)
}

func TestAConsoleHasATerminal(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	c.counts(c.apis["r1"], 1)
	c.use(c.w.WithRole(starling.RoleServer)[0])
	person, terminal := testenv.Terminal(t)
	var screen lockedBuffer
	go func() { _, _ = io.Copy(&screen, person) }()
	resize := func(rows, columns uint16) {
		if err := unix.IoctlSetWinsize(int(person.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns}); err != nil {
			t.Fatal(err)
		}
	}
	answers := func(keys, want string) {
		t.Helper()
		c.eventually(20*time.Second, func() error {
			if strings.Contains(screen.String(), want) {
				return nil
			}
			_, _ = person.WriteString(keys)
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("the screen lacks %q: %q", want, screen.String())
		})
	}
	resize(31, 97)
	exit := make(chan int)
	go func() {
		exit <- commands.Run(t.Context(), []string{"run", "shop", "-t", "--", "env", "PS1=ready> ", "sh"}, lookup(environ(t)), commands.Stdio{In: terminal, Out: terminal, Err: terminal})
	}()
	answers("", "ready> ")
	answers("stty size\r", "31 97")
	resize(40, 120)
	answers("stty size\r", "40 120")
	answers("echo $COLOUX\x7fR $DB_PASSWORD\r", "green ***")
	_, _ = person.WriteString("sh -c 'echo asleep$((1+1)); exec sleep 1000'\r")
	answers("", "asleep2")
	_, _ = person.WriteString("\x03")
	answers("echo status $?\r", "status 130")
	_, _ = person.WriteString("exit 7\r")
	if code := <-exit; code != 7 {
		t.Errorf("exit %d: %s", code, screen.String())
	}
	if mode, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
		t.Errorf("the terminal is still raw: %v", err)
	}
	if _, errs, code := cli(t, "run", "shop", "-t", "--", "sh"); code == 0 || !strings.Contains(errs, "needs a terminal") {
		t.Errorf("without a terminal: exit %d: %s", code, errs)
	}
}
