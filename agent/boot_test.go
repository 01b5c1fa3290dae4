package agent

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// powerOff leaves only what is on disk.
func (m *machine) powerOff() {
	m.stop()
	if err := EndApps(m.conf.DataDir, slog.New(slog.DiscardHandler)); err != nil {
		m.r.t.Fatal(err)
	}
	m.r.leader.forget()
}

func TestBootDuringASwitchServesTheAcceptedRelease(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied)
	m.await(m.submit(smallFiles("v2", "sick"), proxied, func(g *starling.Goal) {
		g.Deploy.Health.Deadline = testapp.Dur(10 * time.Minute)
	}), starling.MachineActivating)
	m.powerOff()
	m.start()
	m.until("the accepted release serves", func() bool { return m.version() == "v1" })
	defer m.watch(m.version, "v1")()
	time.Sleep(time.Second)
}

func TestReleaseThatCannotStartAfterABootIsNoEndpoint(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, proxied)
	m.powerOff()
	other, err := net.Listen("tcp", fmt.Sprint(":", m.port))
	if err != nil {
		t.Fatal(err)
	}
	m.start()
	r := m.awaitReport("the reason", func(r starling.MachineReport) bool { return strings.Contains(r.Reason, "address already in use") })
	if r.Serves != nil || !r.Ailing {
		t.Errorf("it serves %+v; ailing: %v", r.Serves, r.Ailing)
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	m.until("it serves", func() bool { return m.report().Serves != nil && m.version() == "v1" })
}
