package agent

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// privateEtc keeps changes of /etc in memory. Call it only where inPrivateMounts is true.
func privateEtc(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("/usr/sbin/useradd"); err != nil {
		t.Skip("useradd is not installed")
	}
	dir := t.TempDir()
	mount(t, "tmpfs", dir, "")
	for _, name := range []string{"upper", "work"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	mount(t, "overlay", "/etc", "lowerdir=/etc,upperdir="+dir+"/upper,workdir="+dir+"/work")
}

func TestAppUsersHaveAccounts(t *testing.T) {
	if !inPrivateMounts(t) {
		return
	}
	privateEtc(t)
	_, open := openToAll(t)
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", open, kept(t), func(c *Config) { c.AppUsers, c.UserAccounts = true, true })
	m.dir = m.conf.DataDir
	script, want := `echo "env $USER $LOGNAME"; echo "id $(id -un) $(id -gn)"`, []string{"env starling-hello starling-hello", "id starling-hello starling-hello"}
	for program, args := range map[string]string{
		"node":    `-e 'console.log("node", os.userInfo().username)'`,
		"python3": `-c 'import getpass; print("python3", getpass.getuser())'`,
		"ssh":     `-G example.invalid | sed -n 's/^user /ssh /p'`, // only prints its configuration
	} {
		if _, err := exec.LookPath("/usr/bin/" + program); err != nil {
			t.Logf("%s is not installed", program)
			continue
		}
		script, want = script+"; /usr/bin/"+program+" "+args, append(want, program+" starling-hello")
	}
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), func(g *starling.Goal) {
		g.Deploy.Run = []string{"/bin/sh", "-c", script + "; echo finished; exec sleep 300"}
	}))
	m.await(1, starling.MachineHealthy)
	output := func() string { return testapp.ReadFileOr(m.app(outputName), "") }
	testenv.Until(t, 2*time.Minute, "the script has finished", func() bool { return strings.Contains(output(), "finished") })
	for _, line := range want {
		if !strings.Contains(output(), line+"\n") {
			t.Errorf("%q is missing in:\n%s", line, output())
		}
	}

	id := m.agent.users.of("hello")
	for app, other := range map[string]int{"hello": id + 1, strings.Repeat("long", 10): id + 2} { // a name that is taken, or too long
		if err := addAccount(app, other, "/nonexistent"); err != nil {
			t.Fatal(err)
		}
		if got := proc.UserName(other); got != accountPrefix+strconv.Itoa(other) {
			t.Errorf("the user of %s is %s", app, got)
		}
	}
}

func TestAppUsersWithReadOnlyEtc(t *testing.T) {
	if !inPrivateMounts(t) {
		return
	}
	privateEtc(t)
	if err := unix.Mount("", "/etc", "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	o := &appOps{
		dir: appDir(filepath.Join(t.TempDir(), "hello")), log: slog.New(slog.NewTextHandler(&logged, nil)),
		users: &userBook{accounts: true, apps: map[string]int{"hello": firstAppUser}},
	}
	g := goal(1, starling.Digest{}, running(t))
	o.addToUserDatabase(o.userOf(&g))
	if !strings.Contains(logged.String(), "has no passwd entry") {
		t.Errorf("log: %s", &logged)
	}
	if got := o.baseOf(&g, nil)["USER"]; got != "starling-hello" {
		t.Errorf("USER is %q", got)
	}
}

func TestUserVariables(t *testing.T) {
	t.Parallel()
	g := goal(1, starling.Digest{})
	o := &appOps{env: map[string]string{"USER": "from-machine"}}
	env := o.baseOf(&g, nil)
	if env["USER"] != "from-machine" || env["LOGNAME"] != proc.UserName(os.Geteuid()) {
		t.Errorf("%v", env)
	}
	g.Deploy.Env = map[string]string{"LOGNAME": "from-app"}
	if all, err := environmentOf(env, &starling.Node{}, &g, appDir(t.TempDir()), appPorts{}); err != nil || all["LOGNAME"] != "from-app" {
		t.Errorf("%v, %v", all, err)
	}
}
