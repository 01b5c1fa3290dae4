package switching

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// machine is the only one of a region that belongs to one case,
// so that its agent can be killed at a chosen step of that case's switch.
type machine struct {
	programs string // the folder of installPrograms
	work     string // a folder that the app may write to
	world    *devcluster.World
	agent    *devcluster.Proc
	api      *client.Client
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

// tempDir returns a folder that, unlike t.TempDir, is open to all users and stays after a failure.
func tempDir(t *testing.T, name string) string {
	dir, err := os.MkdirTemp("", "starling-"+name+"-")
	must(t, err)
	must(t, os.Chmod(dir, 0o755))
	t.Cleanup(func() {
		if t.Failed() || *keep {
			t.Logf("files and logs are in %s", dir)
		} else {
			must(t, os.RemoveAll(dir))
		}
	})
	return dir
}

// installPrograms copies the programs to a folder that the user nobody can read.
func installPrograms(t *testing.T) string {
	dir := tempDir(t, "switching")
	command(t, "cp", filepath.Join(*binDir, "starling"), filepath.Join(*binDir, "switching-programs"), dir)
	script := fmt.Sprintf("#!/bin/sh\nHOME=$PWD exec setpriv --reuid nobody --regid nogroup --clear-groups --pdeathsig keep %q \"$@\"\n",
		filepath.Join(dir, "starling"))
	must(t, os.WriteFile(filepath.Join(dir, "as-nobody"), []byte(script), 0o755))
	return dir
}

// startMachine starts a region for a case. Each index has its own range of private ports.
func startMachine(t *testing.T, c *testCase, programs string, index int) *machine {
	dir := tempDir(t, c.name())
	w, err := devcluster.New(filepath.Join(programs, "starling"), dir, devcluster.Size{Regions: 1, Servers: 1, Together: true, Machines: 1})
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	m := &machine{programs: programs, work: filepath.Join(dir, "work"), world: w, agent: w.WithRole(starling.RoleMachine)[0]}
	must(t, os.Mkdir(m.work, 0o755))

	const firstPort, portsEach = 24_000, 100
	from := firstPort + index*portsEach
	config, err := os.ReadFile(m.agent.Config)
	must(t, err)
	config = bytes.Replace(config, []byte("machine {\n"), fmt.Appendf(nil, "machine {\n  ports = \"%d-%d\"\n", from, from+portsEach-1), 1)
	must(t, os.WriteFile(m.agent.Config, config, 0o600))
	if !c.root {
		m.agent.Bin = filepath.Join(programs, "as-nobody")
		command(t, "chown", "-R", "nobody:nogroup", dir)
	}
	must(t, w.Start())
	apis, err := w.Ready(t.Context())
	must(t, err)
	m.api = apis[m.agent.Region]
	return m
}

func (m *machine) address() string { return fmt.Sprintf("127.0.0.1:%d", m.agent.AppPort) }

func (m *machine) starling(t *testing.T, args ...string) string {
	t.Helper()
	prefix := []string{"STARLING_ADDR=http://" + m.world.Procs[0].HTTP, "STARLING_PUSH_CACHE_SIZE=0", filepath.Join(m.programs, "starling")}
	return command(t, "env", append(prefix, args...)...)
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
	d, err := m.api.Submit(t.Context(), submission)
	must(t, err)
	return d
}

// await waits for a deployment to end in a phase.
func (m *machine) await(t *testing.T, d *starling.Deployment, want starling.Phase) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	d, err := m.api.Wait(ctx, d.ID, 200*time.Millisecond, nil)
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
	must(t, m.world.StartOne(m.agent))
}
