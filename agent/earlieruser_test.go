package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rootMachine is a machine that runs its app as root until restart.
type rootMachine struct {
	*machine
	t       *testing.T
	program string
	seq     uint64
}

func newRootMachine(t *testing.T, edit ...func(*Config)) *rootMachine {
	program, open := openToAll(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", append(append([]func(*Config){open}, edit...), kept(t))...)
	m.dir = m.conf.DataDir
	return &rootMachine{machine: m, t: t, program: program}
}

// release returns an artifact that runs a shell script before it serves.
func (m *rootMachine) release(version, script string) starling.Digest {
	files := versionFiles(version, "ok")
	files["start"] = []byte(script + "\nexec " + m.program + " helper-serve\n")
	return m.r.push(files)
}

func (m *rootMachine) deploy(d starling.Digest, want starling.MachineState, edit ...func(*starling.Goal)) starling.MachineReport {
	m.t.Helper()
	m.seq++
	m.r.leader.setGoal(goal(m.seq, d, append([]func(*starling.Goal){running(m.t), func(g *starling.Goal) {
		g.Deploy.Run, g.Deploy.Drain = []string{"/bin/sh", "-e", "start"}, testapp.Dur(time.Second)
	}}, edit...)...))
	return m.await(m.seq, want)
}

// restart starts the agent again, with users for apps. A reboot also ends the app.
func (m *rootMachine) restart(reboot bool) {
	m.t.Helper()
	m.stop()
	if reboot {
		m.must(EndApps(m.dir, testapp.NewLog()))
	}
	m.conf.AppUsers = true
	m.start()
}

func (m *rootMachine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// expect waits until a version serves, and checks its user.
func (m *rootMachine) expect(version string, root bool) {
	m.t.Helper()
	testenv.Until(m.t, time.Minute, version+" serves", func() bool { return m.serves(version) })
	if uid := runsAs(m.t, m.pid()); (uid == 0) != root {
		m.t.Fatalf("%s runs as %d", version, uid)
	}
}

func ownersOf(t *testing.T, path string) string {
	t.Helper()
	st, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(ownerOf(st), ":", st.Sys().(*syscall.Stat_t).Gid)
}

const needsRoot = "touch beside-the-code"

func TestEarlierReleasesKeepRoot(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t)
	v0, v1 := m.release("v0", needsRoot), m.release("v1", needsRoot)
	m.deploy(v0, starling.MachineHealthy)
	m.deploy(v1, starling.MachineHealthy)
	pid := m.pid()
	m.restart(false)
	if report := m.deploy(v1, starling.MachineHealthy); m.pid() != pid || report.User != "root" {
		t.Fatalf("process %d was replaced by %d, or is reported as user %q", pid, m.pid(), report.User)
	}
	m.must(syscall.Kill(pid, syscall.SIGKILL))
	testenv.Until(t, time.Minute, "the app has crashed", func() bool { return !proc.Living(pid) })
	m.expect("v1", true)
	m.restart(true)
	m.expect("v1", true)
	m.deploy(v1, starling.MachineHealthy, func(g *starling.Goal) { g.Anew = g.Deployment })
	m.expect("v1", true)

	if report := m.deploy(m.release("v2", ""), starling.MachineHealthy); report.User != starling.OwnUser {
		t.Errorf("reported as user %q", report.User)
	}
	m.restart(true)
	m.expect("v2", false)
	m.deploy(v0, starling.MachineHealthy)
	m.expect("v0", true)
}

func TestEarlierFilesKeepRootWithAnySettings(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t)
	v0, v1 := m.release("v0", needsRoot), m.release("v1", needsRoot)
	other := func(g *starling.Goal) { g.Deploy.Env = map[string]string{"OTHER": "settings"} }
	m.deploy(v0, starling.MachineHealthy, other)
	m.deploy(v1, starling.MachineHealthy, other)
	m.deploy(v1, starling.MachineHealthy)
	m.restart(false)
	m.deploy(v1, starling.MachineHealthy, other)
	m.expect("v1", true)
	m.deploy(v0, starling.MachineHealthy, other)
	m.expect("v0", true)
}

func TestEarlierReleaseWithANamedUserDoesNotGetRoot(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t)
	v0, v1 := m.release("v0", needsRoot), m.release("v1", "")
	m.deploy(v0, starling.MachineHealthy)
	m.deploy(v1, starling.MachineHealthy, func(g *starling.Goal) { g.Deploy.User = "nobody" })
	m.restart(false)
	m.deploy(v1, starling.MachineHealthy)
	m.expect("v1", false)
	m.deploy(v0, starling.MachineHealthy)
	m.expect("v0", true)
}

func TestOwnUsersOfAnEarlierAgentStay(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t, func(c *Config) { c.AppUsers = true })
	v1 := m.release("v1", "")
	m.deploy(v1, starling.MachineHealthy)
	for _, reboot := range []bool{false, true} {
		m.stop()
		text := testapp.ReadFileOr(m.app(recordName), "")
		if !strings.Contains(text, `"own_users":true`) {
			t.Fatal(text)
		}
		m.must(os.WriteFile(m.app(recordName), []byte(strings.Replace(text, `"own_users":true`, "", 1)), 0o600)) // as 0.7.0 wrote it
		m.restart(reboot)
		m.deploy(v1, starling.MachineHealthy, func(g *starling.Goal) { g.Anew = g.Deployment })
		m.expect("v1", false)
	}
}

func TestNamedUserOfAnEarlierAgentWithOwnUsersDoesNotBecomeRoot(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t, func(c *Config) { c.AppUsers, c.AppUsersExplicit = true, true })
	nobody := func(g *starling.Goal) { g.Deploy.User = "nobody" }
	v0 := m.release("v0", "")
	m.deploy(v0, starling.MachineHealthy, nobody)
	m.deploy(m.release("v1", ""), starling.MachineHealthy, nobody)
	m.stop()
	text := testapp.ReadFileOr(m.app(recordName), "")
	m.must(os.WriteFile(m.app(recordName), []byte(strings.Replace(text, `"own_users":true`, "", 1)), 0o600)) // as 0.7.0 wrote it
	m.restart(false)
	m.deploy(v0, starling.MachineHealthy)
	m.expect("v0", false)
}

func TestDataOfRootFollowsTheRelease(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t)
	v1 := m.release("v1", needsRoot)
	m.deploy(v1, starling.MachineHealthy)
	outside := filepath.Join(m.conf.Root, "outside")
	data := func(name string) string { return m.app("data", name) }
	m.must(errors.Join(os.Mkdir(data("\xff"), 0o700), os.WriteFile(outside, nil, 0o600)))
	owners := map[string]string{"": "0:0", "\xff": "0:0", "\xff/db": "0:0", "restored": "1000:1000", "shared": "0:33", "first": "0:0"}
	for _, name := range []string{"\xff/db", "restored", "shared", "first"} {
		m.must(os.WriteFile(data(name), nil, 0o600))
	}
	m.must(errors.Join(os.Chown(data("restored"), 1000, 1000), os.Chown(data("shared"), 0, 33), os.Link(data("first"), data("second")),
		os.Link(outside, data(".hard")), os.Symlink(outside, data(".soft"))))
	unchanged := func() {
		t.Helper()
		m.expect("v1", true)
		for name, want := range owners {
			if got := ownersOf(t, data(name)); got != want {
				t.Errorf("data/%q belongs to %s, not %s", name, got, want)
			}
		}
	}
	m.restart(false)

	m.deploy(m.release("v2", needsRoot), starling.MachineFailed)
	unchanged()
	writes := `cd "$STARLING_DATA_DIR"; for f in */db restored shared first second; do echo >>"$f"; done; cd "$OLDPWD"`
	preHook := func(script string) func(*starling.Goal) {
		return func(g *starling.Goal) { g.Deploy.Hooks.Pre = []string{"/bin/sh", "-ec", script} }
	}
	v3 := m.release("v3", writes)
	if report := m.deploy(v3, starling.MachineFailed, preHook(writes+"; exit 7")); !strings.Contains(report.Reason, "status 7") {
		t.Errorf("reason: %s", report.Reason)
	}
	unchanged()
	m.deploy(v3, starling.MachineHealthy, preHook(writes))
	m.expect("v3", false)
	if got := ownersOf(t, outside); got != "0:0" {
		t.Errorf("a file outside the data belongs to %s", got)
	}
	m.deploy(v1, starling.MachineHealthy)
	unchanged()
}

func TestFilesOfAnOverlappingRootChangeOwner(t *testing.T) {
	t.Parallel()
	m := newRootMachine(t)
	// It creates its first file while the next release starts.
	m.deploy(m.release("v1", `(cd "$STARLING_DATA_DIR"; until [ -e begun ]; do sleep 0.05; done; touch late) &`), starling.MachineHealthy)
	m.restart(false)
	m.deploy(m.release("v2", `(cd "$STARLING_DATA_DIR"; touch begun; until [ -e late ]; do sleep 0.05; done)`), starling.MachineHealthy)
	m.expect("v2", false)
	testenv.Until(t, time.Minute, "the app owns the file", func() bool { return ownersOf(t, m.app("data", "late")) == ownersOf(t, m.app("data", "begun")) })
}

func TestDataBelowAClosedDirectory(t *testing.T) {
	t.Parallel()
	for _, root := range []string{"closed/a/data", "link"} {
		t.Run(root, func(t *testing.T) {
			t.Parallel()
			var closed string
			m := newRootMachine(t, func(c *Config) {
				top := c.Root
				closed = top + "/closed"
				c.Root, c.DataDir, c.AppUsers = filepath.Join(top, root), filepath.Join(top, root, "machine"), true
				err := errors.Join(makeSearchable(top), os.MkdirAll(closed+"/a/data", 0o700), os.WriteFile(closed+"/private", nil, 0o644),
					os.Symlink("closed/a/data", top+"/link"))
				if err != nil {
					t.Fatal(err)
				}
			})
			script := `touch "$STARLING_DATA_DIR/file"; test ! -e ` + closed + "/private"
			argv := []string{"/bin/sh", "-ec", script}
			m.deploy(m.release("v1", script), starling.MachineHealthy, func(g *starling.Goal) { g.Deploy.Hooks.Pre, g.Deploy.Hooks.Post = argv, argv })
			m.expect("v1", false)
			if st, err := os.Stat(closed); err != nil || st.Mode().Perm() != 0o700 || !isPresent(closed+"/private") || !isPresent(m.app("data", "file")) {
				t.Errorf("the host's directory has changed, or lacks the app's file: %v, %v", st, err)
			}
		})
	}
}
