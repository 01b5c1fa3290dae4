package switching

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/world"
)

// cluster is the one region that all cases share.
type cluster struct {
	bin, programs string
	api           *client.Client
	apiAddress    string

	mu    sync.Mutex // a World is for one goroutine at a time
	world *world.World
}

// machine belongs to one case, so that its agent can be killed at a chosen step of that case's switch.
type machine struct {
	cluster *cluster
	agent   *world.Proc
	work    string // a folder that the app may write to
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(t *testing.T, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v: %s", program, args, err, out)
	}
	return string(out)
}

// startMachines starts a region with one machine for each case.
func startMachines(t *testing.T, cases []*testCase) (machines []*machine) {
	dir, err := os.MkdirTemp("", "starling-switching-") // unlike t.TempDir, it can be opened to the user nobody
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() || *keep {
			t.Logf("app files and logs are in %s", dir)
		} else {
			must(t, os.RemoveAll(dir))
		}
	})
	c := &cluster{bin: filepath.Join(dir, "starling"), programs: filepath.Join(dir, "switching-programs")}
	command(t, "cp", filepath.Join(*binDir, "starling"), filepath.Join(*binDir, "switching-programs"), dir)
	asNobody := filepath.Join(dir, "as-nobody")
	script := fmt.Sprintf("#!/bin/sh\nHOME=%q exec setpriv --reuid nobody --regid nogroup --clear-groups --pdeathsig keep %q \"$@\"\n", dir, c.bin)
	must(t, os.WriteFile(asNobody, []byte(script), 0o755))

	worldDir := filepath.Join(dir, "world")
	must(t, os.Mkdir(worldDir, 0o755))
	c.world, err = world.New(c.bin, worldDir, world.Size{Regions: 1, Servers: 1, Caches: 1, Machines: len(cases), AppPorts: true})
	must(t, err)
	t.Cleanup(func() { must(t, c.world.Close()) })
	for i, agent := range c.world.WithRole(starling.RoleMachine) {
		m := &machine{cluster: c, agent: agent, work: filepath.Join(dir, cases[i].name())}
		must(t, os.Mkdir(m.work, 0o755))
		if !cases[i].root {
			agent.Bin = asNobody
		}
		machines = append(machines, m)
	}
	command(t, "chown", "-R", "nobody:nogroup", dir)
	for i, m := range machines {
		if cases[i].root {
			command(t, "chown", "-R", "root:root", filepath.Dir(m.agent.Config))
		}
	}
	must(t, c.world.Start())
	apis, err := c.world.Ready(t.Context())
	must(t, err)
	c.api, c.apiAddress = apis[c.world.Procs[0].Region], "http://"+c.world.Procs[0].HTTP
	return machines
}

func (m *machine) address() string { return fmt.Sprintf("127.0.0.1:%d", m.agent.AppPort) }

func (m *machine) starling(t *testing.T, args ...string) string {
	t.Helper()
	return command(t, "env", append([]string{"STARLING_ADDR=" + m.cluster.apiAddress, m.cluster.bin}, args...)...)
}

func (m *machine) apply(t *testing.T, appFile string) {
	path := filepath.Join(m.work, "app.hcl")
	must(t, os.WriteFile(path, []byte(appFile), 0o644))
	m.starling(t, "app", "apply", path)
}

var digestRE = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

// submit uploads testdata/release under a release's name and begins to deploy it.
func (m *machine) submit(t *testing.T, app, release string) *starling.Deployment {
	dir := filepath.Join(m.work, "release-"+release)
	must(t, os.CopyFS(dir, os.DirFS("testdata/release")))
	must(t, os.WriteFile(filepath.Join(dir, "release"), []byte(release), 0o644))
	submission := starling.Submission{App: app}
	must(t, submission.Artifact.UnmarshalText([]byte(digestRE.FindString(m.starling(t, "artifact", "push", dir, "--app", app)))))
	d, err := m.cluster.api.Submit(t.Context(), submission)
	must(t, err)
	return d
}

// await waits for a deployment to end in a phase.
func (m *machine) await(t *testing.T, d *starling.Deployment, want starling.Phase) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	d, err := m.cluster.api.Wait(ctx, d.ID, 200*time.Millisecond, nil)
	must(t, err)
	if d.Phase != want {
		t.Fatalf("deployment %s ended as %s, want %s: %s", d.ID, d.Phase, want, d.Reason)
	}
}

// hasStarted reports whether start.sh has run for a release.
func (m *machine) hasStarted(release string) bool {
	_, err := os.Stat(filepath.Join(m.work, "started-"+release))
	return err == nil
}

// killAgent sends SIGKILL to the agent and starts it again a second later.
func (m *machine) killAgent(t *testing.T) {
	must(t, m.agent.Kill())
	time.Sleep(time.Second)
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	must(t, m.cluster.world.StartOne(m.agent))
}
