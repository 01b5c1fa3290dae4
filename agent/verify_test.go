package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// files is the folder of a release on m.
func (m *machine) files(d starling.Digest, parts ...string) string {
	return filepath.Join(append([]string{appDir(m.app()).tree(d)}, parts...)...)
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// Whatever a release does to its own folder, a rollback runs what was built.
func TestRollbackRunsWhatWasBuilt(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(map[string][]byte{"version": []byte("v2")})
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	put(t, m.files(v1, "version"), "v1, changed")
	put(t, m.files(v1, "new"), "of the app")
	if err := os.Remove(m.files(v1, "mode")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/etc/passwd", m.files(v1, "mode")); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(m.files(v1, "data/blob"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(2, v2, running(t)))
	m.await(2, starling.MachineHealthy)
	r.leader.setGoal(goal(3, v1, running(t)))
	rep := m.await(3, starling.MachineHealthy)
	if !m.serves("v1") || m.current("mode") != "ok" {
		t.Errorf("it runs version %q, mode %q", m.current("version"), m.current("mode"))
	}
	if st, err := os.Lstat(m.app("current", "data/blob")); err != nil || st.Mode().Perm() != 0o755 {
		t.Errorf("%v, %v", st, err)
	}
	if _, err := os.Stat(m.app("current", "new")); !os.IsNotExist(err) {
		t.Errorf("a file that was not built is still there: %v", err)
	}
	aside := filepath.Join(appDir(m.app()).release(v1), "aside", "1")
	if testapp.ReadFileOr(filepath.Join(aside, "new"), "") != "of the app" || testapp.ReadFileOr(filepath.Join(aside, "version"), "") != "v1, changed" {
		t.Error("what the app had written is lost")
	}
	if rep.Bytes.CacheOut == 0 {
		t.Errorf("the repair is not counted: %+v", rep.Bytes)
	}
}

// Started again, after a crash or with the agent, a release keeps what it has written beside its files.
func TestRestartRunsWhatWasBuilt(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	harm := func() {
		put(t, m.files(v1, "version"), "changed")
		put(t, m.files(v1, "new"), "of the app")
	}
	harm()
	if _, err := m.get("/die"); err == nil {
		t.Error("it does not die")
	}
	testenv.Until(t, 40*time.Second, "v1 answers after the crash", func() bool { return m.serves("v1") })
	harm()
	m.stop()
	m.start()
	testenv.Until(t, 40*time.Second, "v1 answers after the agent's start", func() bool { return m.serves("v1") })
	if got := m.current("new"); got != "of the app" {
		t.Errorf("the app's own file holds %q", got)
	}
}

// A program may delete itself, as installers do, and is there when it is started again.
func TestReleaseThatDeletesItself(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1 := r.push(map[string][]byte{"run.sh": []byte("#!/bin/sh\nrm -- run.sh\necho started\nwhile [ ! -e die ]; do sleep 0.02; done\nrm die\n")})
	r.leader.setGoal(goal(1, v1, func(g *starling.Goal) { g.Deploy.Run = []string{"./run.sh"} }))
	m.await(1, starling.MachineHealthy)
	put(t, m.files(v1, "die"), "")
	testenv.Until(t, 40*time.Second, "it runs again", func() bool { return strings.Count(testapp.ReadFileOr(m.app(outputName), ""), "started") == 2 })
}

// Who removes a whole release, while it runs or not, has it fetched again.
func TestRemovedReleaseIsFetchedAgain(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	for i, d := range []starling.Digest{v1, v2} {
		r.leader.setGoal(goal(uint64(i+1), d, running(t)))
		m.await(uint64(i+1), starling.MachineHealthy)
	}
	if err := os.RemoveAll(appDir(m.app()).release(v1)); err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(3, v1, running(t)))
	m.await(3, starling.MachineHealthy)
	if err := os.RemoveAll(m.files(v1)); err != nil {
		t.Fatal(err)
	}
	if _, err := m.get("/die"); err == nil {
		t.Error("it does not die")
	}
	testenv.Until(t, 40*time.Second, "v1 answers again", func() bool { return m.serves("v1") })
}

// Without a cache, a machine that runs the same release has what another one has lost.
func TestReleaseIsRepairedFromAnotherMachine(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	cache := r.startCache()
	m1, m2 := r.machine("m1"), r.machine("m2")
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m1.await(1, starling.MachineHealthy)
	m2.await(1, starling.MachineHealthy)
	cache.Alive = false
	r.roster.set(cache)
	put(t, m1.files(v1, "version"), "changed")
	if _, err := m1.get("/die"); err == nil {
		t.Error("it does not die")
	}
	testenv.Until(t, 40*time.Second, "v1 answers again", func() bool { return m1.serves("v1") })
}

// What nobody has any more fails the activation with the file's name, and what runs goes on.
func TestReleaseThatCannotBeRepaired(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	cache := r.startCache()
	m := r.machine("m1")
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(map[string][]byte{"version": []byte("v2")})
	for i, d := range []starling.Digest{v1, v2} {
		r.leader.setGoal(goal(uint64(i+1), d, running(t)))
		m.await(uint64(i+1), starling.MachineHealthy)
	}
	cache.Alive = false
	r.roster.set(cache)
	r.serveBlobs(starling.Node{Name: "cache-2", Region: "here", Roles: []starling.Role{starling.RoleCache}, Alive: true}, blobcache.NewMemStore(1<<30))
	put(t, m.files(v1, "version"), "changed")
	r.leader.setGoal(goal(3, v1, running(t)))
	rep := m.await(3, starling.MachineFailed)
	if !strings.Contains(rep.Reason, "differs from what was built (version) and cannot be repaired") || !m.serves("v2") {
		t.Errorf("reason %q, v2 serves: %v", rep.Reason, m.serves("v2"))
	}
}

// A pre-hook may write this machine's settings into the release's files, for as long as it is in service.
func TestPreHookMayChangeFiles(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1 := r.push(versionFiles("@VERSION@", "ok"))
	r.leader.setGoal(goal(1, v1, running(t), func(g *starling.Goal) {
		g.Deploy.Hooks.Pre = []string{"sed", "-i", "s/@VERSION@/set by the hook/", "version"}
	}))
	m.await(1, starling.MachineHealthy)
	if _, err := m.get("/die"); err == nil {
		t.Error("it does not die")
	}
	testenv.Until(t, 40*time.Second, "it answers again", func() bool { return m.serves("set by the hook") })
}

// The file "version" stands for a committed database, which another process of the app has open at first.
func TestRestartKeepsADatabaseConsistent(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	put(t, m.files(v1, "version"), "rows")
	put(t, m.files(v1, "version-wal"), "more rows")
	crash := func(want string) {
		if _, err := m.get("/die"); err == nil {
			t.Error("it does not die")
		}
		testenv.Until(t, 40*time.Second, "it serves "+want, func() bool { return m.serves(want) })
	}
	writer, err := os.OpenFile(m.files(v1, "version"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	crash("rows")
	writer.Close()
	crash("v1")
	if got := testapp.ReadFileOr(filepath.Join(appDir(m.app()).release(v1), "aside", "1", "version-wal"), ""); got != "more rows" {
		t.Errorf("the journal beside the moved database holds %q", got)
	}
}
