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
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// openToAll has a machine's folders below one that every user may go into, and returns the helper program as all may run it.
func openToAll(t *testing.T) (program string, edit func(*Config)) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can start programs as somebody else")
	}
	dir, err := os.MkdirTemp("", "starling-users")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	program = filepath.Join(dir, "helper")
	testapp.CopyExe(t, testapp.Helper(t), program)
	return program, func(c *Config) { c.Root, c.DataDir = dir, filepath.Join(dir, "machine") }
}

// runsAs returns the number of a process's user.
func runsAs(t *testing.T, pid int) uint32 {
	t.Helper()
	b, err := os.ReadFile(proc.File(pid, "status"))
	if err != nil {
		t.Fatal(err)
	}
	var uid uint32
	_, rest, _ := strings.Cut(string(b), "\nUid:")
	if _, err := fmt.Sscan(rest, &uid); err != nil {
		t.Fatal(err)
	}
	return uid
}

func TestReleasesRunAsUsers(t *testing.T) {
	t.Parallel()
	program, open := openToAll(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", open, kept(t))
	m.dir = m.conf.DataDir
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	note := ""
	as := func(user string) func(*starling.Goal) {
		return func(g *starling.Goal) {
			g.Deploy.Run, g.Deploy.User, g.Deploy.Drain = []string{program, "helper-serve"}, user, testapp.Dur(time.Second)
			if note != "" {
				g.Deploy.Hooks.Post = []string{program, "helper-hook", "touch=" + m.app("data", note)}
			}
		}
	}
	ids := map[string]uint32{}
	for _, user := range []string{"nobody", "daemon"} {
		who, err := proc.LookUpUser(user)
		if err != nil {
			t.Skip(err)
		}
		ids[user] = who.Uid
	}
	r.leader.setGoal(goal(1, v1, running(t), as("")))
	m.await(1, starling.MachineHealthy)
	a := m.ask()
	defer a.stop()
	seq := uint64(1)
	for _, user := range []string{"nobody", "nobody", "daemon"} { // nothing is in the data folder yet
		seq++
		r.leader.setGoal(goal(seq, []starling.Digest{v1, v2}[seq%2], running(t), as(user)))
		m.await(seq, starling.MachineHealthy)
		if got := runsAs(t, m.pid()); got != ids[user] {
			t.Errorf("the release runs as %d, not %s (%d)", got, user, ids[user])
		}
	}
	a.check(t)
	for _, user := range []string{"daemon", "", "nobody"} {
		seq++
		note = fmt.Sprint("by-", user)
		r.leader.setGoal(goal(seq, []starling.Digest{v1, v2}[seq%2], running(t), as(user)))
		m.await(seq, starling.MachineHealthy)
	}
	for _, name := range []string{"", "by-daemon", "by-", "by-nobody"} {
		st, err := os.Stat(m.app("data", name))
		if err != nil || ownerOf(st) != ids["nobody"] {
			t.Errorf("data/%s: %v, %v", name, st, err)
		}
	}
	note = ""
	seq++
	low := 1000 + m.port%24 // which only root may have
	r.leader.setGoal(goal(seq, v1, running(t), as("nobody"), func(g *starling.Goal) { g.Deploy.Port = low }))
	m.await(seq, starling.MachineHealthy)
	seq++
	r.leader.setGoal(goal(seq, v1, running(t), as("")))
	m.stop()
	m.conf.AppUsers = true
	m.start()
	m.await(seq, starling.MachineHealthy)
	seq++
	r.leader.setGoal(goal(seq, r.push(versionFiles("v3", "ok")), running(t), as("")))
	m.await(seq, starling.MachineHealthy)
	pid := m.pid()
	if got := runsAs(t, pid); got < firstAppUser || got != uint32(m.agent.users.of("hello")) {
		t.Errorf("the release runs as %d, not as a user of its app's own", got)
	}
	if st, err := os.Stat(m.app("data", "by-nobody")); err != nil || ownerOf(st) < firstAppUser {
		t.Errorf("the app's data: %v, %v", st, err)
	}
	seq++
	r.leader.setGoal(goal(seq, v1, running(t), as("no-such-user")))
	if rep := m.await(seq, starling.MachineFailed); !strings.Contains(rep.Reason, "user no-such-user does not exist on this machine") {
		t.Errorf("reason: %s", rep.Reason)
	}
	if m.pid() != pid {
		t.Error("the release before was touched for a user that does not exist")
	}
	m.stop()
	b, err := os.ReadFile(proc.File(pid, "stat"))
	if err != nil {
		t.Fatal(err)
	}
	var state string
	var keeper int
	if _, err := fmt.Sscan(string(b[strings.LastIndexByte(string(b), ')')+1:]), &state, &keeper); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(keeper, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 30*time.Second, "the release ends with its keeper", func() bool { return !proc.Living(pid) })
}

func TestASpecMayTakeTheAgentsUser(t *testing.T) {
	o := &appOps{users: &userBook{}} // as with machine.app_users
	named := starling.DeploySpec{Run: []string{"./app"}, User: proc.UserName(os.Geteuid())}
	var hooked starling.DeploySpec
	hooked.Hooks.Post = []string{"./install"}
	for _, spec := range []*starling.DeploySpec{&named, &hooked} {
		if other, err := proc.LookUpUser(o.userOf(&starling.Goal{Deploy: *spec})); other != nil || err != nil {
			t.Errorf("user %q runs as %+v, %v", spec.User, other, err)
		}
	}
}
