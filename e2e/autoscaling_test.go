package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

// scalingGroup is one server, and machines that enrol as processes of their own.
type scalingGroup struct {
	*company
	api     *client.Client
	servers string // as in an agent file
	port    int    // of all machines' gossip; QUIC has the next
}

func newScalingGroup(t *testing.T, edits ...string) *scalingGroup {
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 1, Servers: 1, Together: true, Enrol: true})}
	c.near = c.w.Procs[0]
	c.edit(c.near, edits...)
	c.run(c.near)
	c.use(c.near)
	g := &scalingGroup{company: c, api: c.client(c.near), port: testenv.PortBlock(t)}
	c.eventually(time.Minute, func() error {
		peers, err := g.api.RaftPeers(t.Context())
		if err != nil || len(peers) == 0 {
			return errors.Join(errors.New("no leader"), err)
		}
		g.servers = fmt.Sprintf("%q", peers[0].Addr)
		return nil
	})
	return g
}

// instance is a machine's process.
type instance struct {
	dir  string
	cmd  *exec.Cmd
	done chan struct{}
}

// launch starts a machine at 127.0.0.N with further settings.
func (g *scalingGroup) launch(name, dir string, n int, settings string) *instance {
	t := g.t
	file := filepath.Join(dir, "agent.hcl")
	g.ok(os.WriteFile(file, fmt.Appendf(nil, "name = %q\nregion = \"r1\"\ndata_dir = \"data\"\nbind = \"127.0.0.%d\"\nservers = [%s]\n"+
		"ports {\ngossip = %d\nquic = %d\n}\nmachine {\nenabled = true\napp_users = false\n}\n%s\n", name, n, g.servers, g.port, g.port+1, settings), 0o600))
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	g.ok(err)
	i := &instance{dir: dir, cmd: exec.CommandContext(t.Context(), testenv.Starling(t), "agent", "--config", file), done: make(chan struct{})}
	i.cmd.Stderr = log
	g.ok(errors.Join(i.cmd.Start(), log.Close()))
	go func() {
		defer close(i.done)
		t.Log(name, "ended:", i.cmd.Wait())
	}()
	t.Cleanup(func() {
		<-i.done
		g.ok(agent.EndApps(filepath.Join(dir, "data", "machine"), inprocess.LogTo(t, filepath.Join(dir, "end.log"))))
		if t.Failed() {
			t.Log(textOf(t, log.Name()))
		}
	})
	return i
}

func (g *scalingGroup) terminate(i *instance) {
	g.ok(i.cmd.Process.Signal(syscall.SIGTERM))
	<-i.done
}

func (g *scalingGroup) joinToken(out string) string {
	return fmt.Sprintf("join_token = %q", regexp.MustCompile(`sjt1\S+`).FindString(out))
}

// await waits for a machine's state, and returns it. It is nil for a removed machine.
func (g *scalingGroup) await(name, what string, holds func(*starling.NodeDetail) bool) (d *starling.NodeDetail) {
	g.t.Helper()
	testenv.Until(g.t, 3*time.Minute, name+" "+what, func() bool {
		var err error
		if d, err = g.api.Node(g.t.Context(), name); errors.Is(err, starling.ErrNotFound) {
			d = nil
			return holds == nil
		}
		return err == nil && holds != nil && holds(d)
	})
	return d
}

func isAlive(d *starling.NodeDetail) bool { return d.Alive }

func (g *scalingGroup) warnings() (kinds []starling.WarningKind) {
	all, err := g.api.Warnings(g.t.Context())
	g.ok(err)
	for _, w := range all {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func (g *scalingGroup) deployVersion(version string) {
	dir := g.t.TempDir()
	for name, content := range release(version, true) {
		g.ok(os.WriteFile(filepath.Join(dir, filepath.Base(name)), []byte(content), 0o755))
	}
	g.apply(g.api, (&repo{}).app("web", func(a *starling.App) { a.Build = nil }))
	a, err := push(g.t, g.api, "web", dir)
	g.ok(err)
	mustCLI(g.t, "deploy", "web", "--artifact", a.Digest.String())
}

func TestManualEphemeralMachines(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	g := newScalingGroup(t)
	token := g.joinToken(readManualOf(t, "machines.md", "Ephemeral machines").run(
		"starling node token create --ephemeral --remove-after 10m --uses 500 --ttl 3650d --tag role=web", "10m", "10s"))
	g.launch("base", t.TempDir(), 2, token)
	g.await("base", "is alive", isAlive)
	g.deployVersion("v1")

	first := g.launch("web-1", t.TempDir(), 3, token)
	ready := readManualOf(t, "machines.md", "Boot scripts").run("starling node wait-ready --timeout 5m", "5m", "5m --config "+first.dir+"/agent.hcl")
	if !strings.Contains(ready, "ready: web") || textOf(t, first.dir+"/data/machine/apps/web/current/version") != "v1\n" {
		t.Errorf("wait-ready returned early: %s", ready)
	}
	refuses(t, "db does not target")(cli(t, "node", "wait-ready", "--app=db", "--timeout=1s", "--data-dir", first.dir+"/data"))

	// A live machine keeps its name. Once it is gone, the waiting one takes it, and the first cannot return.
	key := g.await("web-1", "is alive", isAlive).Machine.Key
	second := g.launch("web-1", t.TempDir(), 4, token)
	testenv.Until(t, time.Minute, "the second waits", func() bool { return strings.Contains(textOf(t, second.dir+"/log"), "may still be running") })
	g.terminate(first)
	g.await("web-1", "is replaced", func(d *starling.NodeDetail) bool { return d.Alive && d.Machine.Key != key })
	first = g.launch("web-1", first.dir, 3, token)
	if <-first.done; first.cmd.ProcessState.ExitCode() != exitTaken {
		t.Errorf("the replaced machine ended with %v", first.cmd.ProcessState)
	}

	// A machine that was removed returns with its tags if it has its receipt, and otherwise not at all.
	g.terminate(second)
	g.await("web-1", "is removed", nil)
	if slices.Contains(g.warnings(), starling.WarningMachineAbsent) {
		t.Error("an ephemeral machine raised a warning")
	}
	ticket := second.dir + "/data/ticket.json"
	g.ok(os.Rename(ticket, ticket+".saved"))
	<-g.launch("web-1", second.dir, 4, "").done
	g.ok(os.Rename(ticket+".saved", ticket))
	second = g.launch("web-1", second.dir, 4, "")
	if m := g.await("web-1", "is back", isAlive).Machine; !m.Ephemeral() || !slices.Equal(m.Granted, []string{"role"}) {
		t.Errorf("it returned as %+v", m)
	}

	g.terminate(second)
	g.await("web-1", "is dead", func(d *starling.NodeDetail) bool { return !d.Alive })
	remove := readManualOf(t, "machines.md", "Remove many machines")
	for _, command := range []string{"starling node remove --selector 'role == web' --dry-run", "starling node remove --selector 'role == web'"} {
		if out := remove.run(command, "'role == web'", "role==web"); strings.Contains(out, "base") {
			t.Errorf("a live machine is removed: %s", out)
		}
	}
	_, err := g.api.Node(t.Context(), "web-1")
	testenv.WantError(t, err, starling.ErrNotFound, "")

	_, err = g.api.RevokeNode(t.Context(), "base", false)
	g.ok(err)
	thief := g.launch("base", t.TempDir(), 5, token)
	if <-thief.done; thief.cmd.ProcessState.ExitCode() != exitRefused {
		t.Errorf("with a revoked name it ended with %v", thief.cmd.ProcessState)
	}
}

func TestEnrolmentByIdentityToken(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Integration(t)
	cloud, err := signintest.NewCI()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cloud.Close)
	block := blockOf(t, "machines.md", "Enrol without a shared secret", "hcl")
	g := newScalingGroup(t, "server {\n", "server {\n"+strings.Replace(block, "https://accounts.google.com", cloud.URL, 1))
	identity := func(source, project, name string) string {
		token, err := cloud.GitHub(map[string]any{"google": map[string]any{"compute_engine": map[string]any{"project_id": project, "instance_name": name}}})
		g.ok(err)
		return fmt.Sprintf("identity {\nca = %q\n"+source+"\n}", filepath.Dir(g.near.Config)+"/ca.pem", testenv.WriteFile(t, "token", token+"\n"))
	}
	for n, source := range []string{"token_file = %q", `token_command = ["cat", %q]`} {
		name := fmt.Sprint("web-", n)
		g.launch(name, t.TempDir(), 2+n, identity(source, "acme-prod", name))
		if m := g.await(name, "is alive", isAlive).Machine; !m.Ephemeral() || m.Tags["role"] != "web" || m.Token != "oidc:gce" {
			t.Errorf("enrolled as %+v", m)
		}
	}
	for _, settings := range []string{identity("token_file = %q", "stranger", "web-9"), identity("token_file = %q", "acme-prod", "web-0")} {
		i := g.launch("web-9", t.TempDir(), 9, settings)
		if <-i.done; i.cmd.ProcessState.ExitCode() != exitRefused || strings.Contains(textOf(t, i.dir+"/log")+textOf(t, g.near.Log), "eyJ") {
			t.Errorf("it ended with %v, or a log has the token", i.cmd.ProcessState)
		}
	}
}

func TestAddressesChange(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	g := newScalingGroup(t)
	g.servers = strings.Replace(g.servers, "127.0.0.1", "localhost", 1) + ", " + strings.Replace(g.servers, "127.0.0.1", "127.0.0.100", 1)
	moveServer := func(edits ...string) {
		g.end(g.near.Name)
		g.edit(g.near, edits...)
		g.run(g.near)
	}
	const home, elsewhere = "\nbind = \"127.0.0.1\"", "\nbind = \"127.0.0.100\""
	moveServer(home, elsewhere)
	var token string
	g.eventually(time.Minute, func() error {
		k, err := g.api.CreateJoinToken(t.Context(), starling.NewJoinToken{Uses: 4, Tags: map[string]string{"role": "web"}})
		if err == nil {
			token = g.joinToken(k.Text)
		}
		return err
	})
	var last *instance
	for n := range 3 {
		last = g.launch(fmt.Sprint("m", n), t.TempDir(), 2+n, token)
		g.await(fmt.Sprint("m", n), "is alive", isAlive)
	}
	g.deployVersion("v1")

	// The server moves to where its name points, and a machine returns at another address.
	moveServer(elsewhere, home)
	g.terminate(last)
	g.launch("m2", last.dir, 12, token)
	g.launch("hidden", t.TempDir(), 20, token+"\nadvertise = \"127.0.0.21\"") // as behind NAT
	g.await("m2", "has moved", func(d *starling.NodeDetail) bool {
		return d.Alive && strings.HasPrefix(d.Machine.Gossip, "127.0.0.12:")
	})
	g.await("hidden", "is unreachable", func(d *starling.NodeDetail) bool { return strings.Contains(d.Problem, "NAT") })
	if kinds := g.warnings(); !slices.Contains(kinds, starling.WarningMachineUnreachable) || slices.Contains(kinds, starling.WarningMachineAbsent) {
		t.Errorf("warnings: %v", kinds)
	}
	_, err := g.api.CordonNode(t.Context(), "hidden", false)
	g.ok(err)
	g.deployVersion("v2")
	if got := textOf(t, last.dir+"/data/machine/apps/web/current/version"); got != "v2\n" {
		t.Errorf("the machine that moved has %q", got)
	}
}
