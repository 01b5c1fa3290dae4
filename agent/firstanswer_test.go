package agent

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// loadsLate listens at once, as gunicorn does, but answers only when a file exists.
const loadsLate = `
import http.server, os, socketserver, sys, time
class Server(socketserver.TCPServer): request_queue_size, allow_reuse_address = 1024, True
server = Server(("127.0.0.1", int(os.environ["PORT"])), http.server.BaseHTTPRequestHandler)
while not os.path.exists(sys.argv[1]): time.sleep(0.05)
server.serve_forever()`

func TestClientsStayUntilAListeningReleaseAnswers(t *testing.T) {
	testenv.Slow(t)
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	_, m := sharing(t)
	loaded := filepath.Join(t.TempDir(), "loaded")
	auto := func(g *starling.Goal) {
		g.Deploy.Proxy, g.Deploy.Strategy.MaxFailed = &starling.Proxy{Protocol: starling.ProxyHTTP}, starling.MaxFailedAuto
	}
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied, tcpCheck, auto)
	seq := m.submit(smallFiles("v2", "ok"), proxied, tcpCheck, auto, func(g *starling.Goal) {
		g.Deploy.Run = []string{python, "-c", loadsLate, loaded}
		g.Deploy.Health.Timeout, g.Deploy.Health.Deadline = testapp.Dur(time.Second), testapp.Dur(time.Hour)
	})
	r := m.awaitReport("the machine waits or switches", func(r starling.MachineReport) bool {
		return r.Generation.Sequence == seq && (r.State == starling.MachineHealthy || strings.Contains(r.Remark.Text, "has not answered"))
	})
	if r.State == starling.MachineHealthy || m.version() != "v1" {
		t.Fatal("the clients went to a release that does not answer yet")
	}
	if err := os.WriteFile(loaded, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	m.await(seq, starling.MachineHealthy)
}
