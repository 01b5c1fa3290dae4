package agent

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func fixedPort(g *starling.Goal) { inContainer(g); g.Deploy.Container.Port = 80 }

// entrypoint is script with the health check kept.
func entrypoint(text string) func(*starling.Goal) {
	return func(g *starling.Goal) { g.Deploy.Container.Entrypoint = []string{"sh", "-c", text} }
}

func needPrivateNetworks(t testing.TB) {
	testimage.NeedRuntime(t, "slirp4netns")
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		t.Skip(err)
	}
}

func withNetwork(runtime string) func(*testing.T, *region) *machine {
	return func(t *testing.T, r *region) *machine { needPrivateNetworks(t); return withRuntime(runtime)(t, r) }
}

func succeed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// processesWith returns the app's processes that have an argument.
func (m *machine) processesWith(arg string) (found []int) {
	pids, err := (&proc.Tree{App: m.app()}).Look()
	succeed(m.r.t, err)
	for _, pid := range pids {
		if strings.Contains(testapp.ReadFileOr(proc.File(pid, "cmdline"), ""), "\x00"+arg+"\x00") {
			found = append(found, pid)
		}
	}
	return found
}

func TestCopiesWithFixedPortsAreReplacedUnderLoad(t *testing.T) {
	testenv.Slow(t)
	needPrivateNetworks(t)
	m, admin := containerMachine(t), testenv.FreePort(t)
	copies := func(g *starling.Goal) {
		d, check := &g.Deploy, g.Deploy.Health
		check.HTTP, check.Exec, check.Timeout = "", []string{"helper", "helper-ask", "http://localhost:$PORT/healthz"}, testapp.Dur(20*time.Second)
		d.Health, d.Container.Ports, d.Container.Entrypoint = nil, map[string]int{"admin": 81}, []string{"sh", "-c"}
		d.Processes = map[string]starling.Process{
			"jobs": {Run: []string{"exec helper helper-listen :80"}},
			"web":  {Count: 2, Health: check, Ports: map[string]int{"admin": admin}, Run: []string{"helper helper-listen :81 & exec helper helper-serve"}},
		}
	}
	m.deploy(helperImage(t, "v1", "all-ipv4", nil), starling.MachineHealthy, fixedPort, copies)
	stop := m.watch(m.version, "v1", "v2")
	m.deploy(helperImage(t, "v2", "all-addresses", nil), starling.MachineHealthy, fixedPort, copies)
	stop()
	testenv.WantLines(t, m.fresh("/env")+"\n", "PORT=80", "PORT_ADMIN=81")
	if peer := m.fresh("/peer"); !strings.HasPrefix(peer, "172.17.255.1:") {
		t.Errorf("the app sees its client as %s", peer)
	}
	testenv.Eventually(t, time.Minute, func() error { return testapp.GetOK(m.client, fmt.Sprint("http://127.0.0.1:", admin)) })
	testenv.Until(t, time.Minute, "only the new release has sidecars", func() bool { return len(m.processesWith("--network")) == 3 })
}

func TestContainerRestartsWhenItsNetworkIsKilled(t *testing.T) {
	testenv.Slow(t)
	needPrivateNetworks(t)
	m := containerMachine(t)
	m.deploy(helperImage(t, "v1", "all-ipv4", nil), starling.MachineHealthy, fixedPort, func(g *starling.Goal) {
		g.Deploy.Limits, g.Deploy.StopTimeout = &starling.Limits{OpenFiles: 64, MemoryMB: 64}, testapp.Dur(starling.MaxStopTimeout)
	})
	for _, arg := range []string{"--network", "--configure", "--bundle"} { // the sidecar, slirp4netns, the runtime
		started := m.fresh("/started")
		succeed(t, unix.Kill(m.processesWith(arg)[0], unix.SIGKILL))
		testenv.Until(t, time.Minute, "it runs again after "+arg, func() bool { return m.version() == "v1" && m.fresh("/started") != started && m.version() == "v1" })
	}
}

func TestAFailedTrialSaysWhichPortToSet(t *testing.T) {
	testenv.Slow(t)
	needPrivateNetworks(t)
	const advice = "EXPOSE 80 and did not listen on $PORT: if its port is fixed, set container.port = 80"
	namedPort := func(g *starling.Goal) {
		fixedPort(g)
		g.Deploy.Ports, g.Deploy.Container.Ports = map[string]int{"admin": 0}, map[string]int{"admin": 81}
	}
	behindProxy := func(g *starling.Goal) { inContainer(g); proxied(g) }
	for name, c := range map[string]struct {
		network      func(*starling.Goal)
		script, want string
	}{
		"loopback":        {fixedPort, "helper helper-serve", "listens on 127.0.0.1:80, but container.port needs 0.0.0.0:80"},
		"named port":      {namedPort, "helper helper-listen 127.0.0.1:81 & until grep -q :0051 /proc/net/tcp; do sleep 0.1; done; helper helper-listen :80", "container.ports needs 0.0.0.0:81"},
		"another port":    {fixedPort, "helper helper-listen :8080", ":8080, but container.port needs 0.0.0.0:80"},
		"ignores $PORT":   {behindProxy, "sleep 1000", advice},
		"cannot bind":     {behindProxy, "helper helper-listen $TAKEN", advice},
		"no EXPOSE":       {behindProxy, "helper helper-listen 127.0.0.1:0", "or set container.port = "},
		"another failure": {behindProxy, "exit 3", "exit status 3"},
	} {
		t.Run(name, func(t *testing.T) {
			m := containerMachine(t)
			taken := serveBytes(t, "127.0.0.1:0", 0)
			files := helperImage(t, "v1", "ok", func(img *testimage.Image) {
				img.Config.ExposedPorts, img.Config.Env = map[string]struct{}{"80/tcp": {}, "53/udp": {}}, []string{"TAKEN=" + taken}
				if name == "no EXPOSE" {
					img.Config.ExposedPorts = nil
				}
			})
			got := m.deploy(files, starling.MachineFailed, c.network, entrypoint(c.script), tcpCheck, func(g *starling.Goal) { g.Deploy.Health.Deadline = testapp.Dur(15 * time.Second) }).Reason
			if !strings.Contains(got, c.want) || strings.Contains(got, "EXPOSE") != (c.want == advice) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// isolated runs the test again in new network and mount namespaces, and reports whether this is that run.
func isolated(t *testing.T) bool {
	needPrivateNetworks(t)
	testimage.NeedRuntime(t, "ip")
	inside := testenv.InNamespaces(t, unix.CLONE_NEWNET|unix.CLONE_NEWNS, testapp.HelperVariable+"="+testapp.Helper(t))
	if inside {
		succeed(t, exec.Command("sh", "-c", "ip link set lo up && ip address add 192.0.2.1/24 dev lo").Run())
	}
	return inside
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }

// serveBytes responds to HTTP requests with n bytes, and returns its address.
func serveBytes(t testing.TB, address string, n int64) string {
	l, err := net.Listen("tcp", address)
	succeed(t, err)
	go func() { // until the listener is closed
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.CopyN(w, endless{}, n) }))
	}()
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// serveName is a name server that knows one name.
func serveName(t *testing.T, address, name string, ip [4]byte) {
	conn, err := net.ListenPacket("udp", address)
	succeed(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		for buf := make([]byte, 1500); ; {
			var m dnsmessage.Message
			n, from, err := conn.ReadFrom(buf)
			if err != nil || m.Unpack(buf[:n]) != nil {
				return
			}
			m.Response, m.Authoritative = true, true
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA && q.Name.String() == name {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip}}}
			}
			response, _ := m.Pack()
			_, _ = conn.WriteTo(response, from)
		}
	}()
}

func TestContainersResolveNamesAsTheHostDoes(t *testing.T) {
	testenv.Slow(t)
	if !isolated(t) {
		return
	}
	hosts, resolver := testenv.WriteFile(t, "hosts", ""), testenv.WriteFile(t, "resolv.conf", "")
	succeed(t, unix.Mount(hosts, "/etc/hosts", "", unix.MS_BIND, ""))
	succeed(t, unix.Mount(resolver, "/etc/resolv.conf", "", unix.MS_BIND, ""))
	write := func(name, text string) { succeed(t, os.WriteFile(name, []byte(text), 0o644)) }
	serveBytes(t, "192.0.2.1:80", 1)
	serveBytes(t, "192.0.2.2:80", 2)
	serveBytes(t, "127.0.0.1:80", 3)
	serveName(t, "127.0.0.53:53", "db.one.test.", [4]byte{192, 0, 2, 1})
	serveName(t, "192.0.2.53:53", "db.two.test.", [4]byte{192, 0, 2, 2})
	m := containerMachine(t)
	reaches := func(name, want string) {
		t.Helper()
		testenv.Eventually(t, time.Minute, func() error {
			if got := m.fresh("/download?http://" + name); got != want {
				return fmt.Errorf("%s: got %q, want %s", name, got, want)
			}
			return nil
		})
	}
	for i, network := range []func(*starling.Goal){inContainer, fixedPort} {
		write(hosts, "")
		write(resolver, "nameserver 127.0.0.53\nsearch one.test\n")
		version := fmt.Sprint("v", i)
		m.deploy(helperImage(t, version, "all-ipv4", func(img *testimage.Image) { img.Config.User = "" }), starling.MachineHealthy, network,
			entrypoint(`set -e; for f in hosts hostname resolv.conf; do : >> /etc/$f; done
				trap 'helper helper-ask http://db && helper helper-ask http://$(cat /etc/hostname):$PORT/version && cp version $STARLING_DATA_DIR/stopped; exit' TERM
				helper helper-serve & wait`), proxied, func(g *starling.Goal) { g.Deploy.Hooks.Pre = []string{"helper", "helper-ask", "http://db"} })
		reaches("db", "1")
		write(hosts, "192.0.2.1 added\n127.0.0.1 localhost local-service\n")
		write(resolver, "nameserver 192.0.2.53\nsearch two.test\n")
		reaches("db", "2")
		reaches("added", "1")
		reaches("local-service", "3")
	}
	reaches("host.docker.internal", "3")
	m.r.leader.setGoal(goal(3, starling.Digest{}))
	m.awaitData("stopped", "v1")
}

func TestStagingNamesWhatAPrivateNetworkLacks(t *testing.T) {
	testenv.Slow(t)
	if !isolated(t) {
		return
	}
	m := containerMachine(t)
	tool, err := exec.LookPath("slirp4netns")
	succeed(t, err)
	for _, c := range [][3]string{{t.TempDir(), "/dev/net", "modprobe tun"}, {os.DevNull, tool, "needs slirp4netns"}} {
		succeed(t, unix.Mount(c[0], c[1], "", unix.MS_BIND, ""))
		got := m.deploy(helperImage(t, "v1", "all-ipv4", nil), starling.MachineFailed, fixedPort).Reason
		if !strings.Contains(got, "the image cannot start") || !strings.Contains(got, c[2]) {
			t.Errorf("got %q, want %q", got, c[2])
		}
	}
}

func TestAnImageKeepsItsOwnPortVariable(t *testing.T) {
	testenv.Heavy(t)
	needPrivateNetworks(t)
	m := containerMachine(t)
	files := helperImage(t, "v1", "ok", func(img *testimage.Image) { img.Config.Env = []string{"PORT=3000"} })
	m.deploy(files, starling.MachineHealthy, fixedPort, entrypoint("echo $PORT > $STARLING_DATA_DIR/seen; exec helper helper-listen :80"), tcpCheck)
	m.awaitData("seen", "3000\n")
}
