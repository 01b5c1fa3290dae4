package native

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// setUpCheck directs a health check at this process. Its results decide whether the process gets clients.
func (m *member) setUpCheck(check *health.Checker, accepted bool) {
	d, deploy, proxied := m.driver, &m.part.Goal.Deploy, m.private != nil
	m.checked = checkedPort(check, m.listens)
	check.FirstPass = func() { m.healthy(m.runs.Load()) }
	check.FirstPage = deploy.RequestsFirstPage() && m.checked != 0 && m.checked == m.mainPort() && !accepted && !m.spec.Goal.IsRevert()
	check.FirstAnswer = awaitsFirstAnswer(deploy) && m.checked != 0 && m.checked == m.mainPort() && !accepted
	check.PageHost = m.spec.Goal.Deploy.HostOf(m.part.Process)
	check.PassedSockets = deploy.PassesSockets()
	check.Shared = func() bool { return m.checked != 0 && (m.sharing.Load() || d.standby.holds([]uint16{m.checked})) }
	if m.spec.Launcher != nil {
		check.PrivateNetwork = deploy.Container.Port != 0
		check.Wrap = func(cmd proc.Command) proc.Command { return m.spec.Launcher.Beside(cmd, m.runs.Load().Pid) }
	}
	if proxied {
		check.Observe = m.observeCheck
	}
	if proxied && deploy.ProxyProtocolOf("").ProxyProtocol && m.checked == m.mainPort() {
		check.Greeting = proxy.ProxyHeader
	}
	if deploy.Health != nil && m.checked != m.mainPort() && (!accepted && m.succeedsServer() || proxied && deploy.Port != 0 || m.forwarded()) {
		check.Also = m.listensOnMainPort
	}
}

// succeedsServer reports whether the process must listen on $PORT, because its predecessor did at the same public port or the spec
// fixes the port. A program may otherwise ignore $PORT: no clients come to a port that the machine has newly chosen.
func (m *member) succeedsServer() bool {
	previous, served := m.driver.served[m.part.Process]
	return served && (m.part.Goal.Deploy.Port != 0 || previous == m.part.Ports[""])
}

// awaitMainPort stands in for the health check of a process on trial that has none.
func (m *member) awaitMainPort(ctx context.Context, p *proc.Process, waiting func() bool) error {
	if !m.mustListen || broadcast.Closed(m.well) {
		return nil
	}
	if groups, err := awaitListener(ctx, p, []uint16{m.mainPort()}, waiting); err != nil || len(groups) > 0 {
		return err
	}
	return notListeningError{fmt.Errorf("it did not listen on $PORT (%d) within %s, as the previous release did. If it needs longer, give it a health check. If it no longer serves, run `starling app stop` first",
		m.mainPort(), m.driver.listenLimit())}
}

// listenLimit is how long a process without a health check may take to listen.
func (d *Driver) listenLimit() time.Duration {
	return cmp.Or(d.conf.StandbyWithoutCheck, listenTimeout)
}

// awaitsFirstAnswer reports whether an HTTP server's TCP check must wait for an answer.
func awaitsFirstAnswer(d *starling.DeploySpec) bool {
	return d.Health != nil && d.Health.TCP != "" &&
		d.Switch == starling.SwitchProxy && d.ProxyProtocolOf("").Protocol == starling.ProxyHTTP
}

// checkedPort returns the port of an HTTP or TCP check if it is one of ports, else 0.
func checkedPort(check *health.Checker, ports []uint16) uint16 {
	if check != nil {
		if port := check.CheckedPort(context.Background()); slices.Contains(ports, port) {
			return port
		}
	}
	return 0
}

// steersCheck reports whether the check reaches the process while its clients wait at a standby socket.
func (m *member) steersCheck() bool { return m.checked != 0 }

// mainPort returns the process's $PORT, or 0.
func (m *member) mainPort() uint16 {
	if m.private != nil {
		return uint16(m.private[""])
	}
	port, _ := strconv.ParseUint(m.part.Env["PORT"], 10, 16) // zero unless it is a port
	return uint16(port)
}

func (m *member) servesMainPort() (bool, error) {
	if m.mainPort() == 0 {
		return false, nil
	}
	groups, err := sockets.GroupsOf(members{m}.pids(), []uint16{m.mainPort()})
	return len(groups) > 0, err
}

// listensOnMainPort complements a health check that does not target $PORT.
func (m *member) listensOnMainPort() error {
	if serves, err := m.servesMainPort(); serves || err != nil || m.mainPort() == 0 {
		return nil // if the sockets cannot be listed, the check alone decides
	}
	port := int(m.mainPort())
	if m.forwarded() {
		port = m.part.Goal.Deploy.Container.Port
	}
	return notListeningError{fmt.Errorf("its health check passes, but it does not listen on $PORT (%d), where its clients go", port)}
}

// noteServed remembers which processes of the running release listen on $PORT, and at which public port, because their successors must too.
func (d *Driver) noteServed(running members) {
	d.served = map[string]int{}
	for _, m := range running {
		if serves, _ := m.servesMainPort(); serves { // without evidence nothing is required
			d.served[m.part.Process] = m.part.Ports[""]
		}
	}
}
