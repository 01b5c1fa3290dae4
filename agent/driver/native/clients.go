package native

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// awaitListener waits until p listens on one of the ports, and returns where. It returns nothing once keepWaiting is false.
func awaitListener(ctx context.Context, p *proc.Process, ports []uint16, keepWaiting func() bool) ([]sockets.Group, error) {
	for {
		groups, err := sockets.GroupsOf(p.Pids(), ports)
		if err != nil || len(groups) > 0 || !keepWaiting() {
			return groups, err
		}
		if err := retry.Sleep(ctx, pollPause); err != nil {
			return nil, err
		}
	}
}

func within(d time.Duration) func() bool {
	deadline := time.Now().Add(d)
	return func() bool { return time.Now().Before(deadline) }
}

// awaitListening implements portHandler.
func (m *member) awaitListening(ctx context.Context, p *proc.Process) error {
	if m.check != nil || m.private != nil {
		return m.admitOnceListening(ctx, p)
	}
	waiting := within(m.driver.listenLimit())
	if err := m.admitOnceListening(ctx, p); err != nil {
		return err
	}
	return m.awaitMainPort(ctx, p, waiting)
}

// admitOnceListening lets clients in as soon as a process listens, if its check could end up waiting with them.
// Otherwise they wait until a check has passed.
func (m *member) admitOnceListening(ctx context.Context, p *proc.Process) error {
	deploy, standby := &m.part.Goal.Deploy, m.driver.standby
	switch {
	case m.private != nil:
		return m.awaitPrivateListener(ctx, p)
	case m.gated.Load() && m.checked == 0:
		return m.awaitAccepting(ctx)
	case m.gated.Load(), !standby.holds(m.listens):
		return nil
	}
	ports := m.listens
	if m.checked != 0 {
		ports = []uint16{m.checked}
	} else if deploy.Health == nil {
		standby.extend(ports, m.driver.listenLimit())
	}
	if longer := holdsLonger(m.spec.Goal); longer > 0 {
		standby.extend(m.listens, standbyTimeout+longer)
	}
	groups, err := awaitListener(ctx, p, ports, func() bool { return standby.holds(ports) })
	switch {
	case err != nil:
	case m.steersCheck() && standby.guards(groups):
		standby.uncover(groups)
	case !m.steersCheck() || !standby.coversExactly(groups):
		m.admitClients(p)
	}
	return err
}

// awaitAccepting stands in for a health check that cannot be directed at the process while the previous release shares its port.
// Listening proves nothing, because passed sockets do before the program has done anything.
func (m *member) awaitAccepting(ctx context.Context) error {
	if len(m.joins) == 0 {
		return nil
	}
	var last error
	timeout := listenTimeout
	if h := m.part.Goal.Deploy.Health; h != nil {
		timeout = h.Deadline.D()
	}
	for waiting := within(timeout); waiting(); {
		for _, port := range m.joins {
			second := starling.Duration(time.Second)
			probe := health.Checker{
				Spec:  starling.Health{TCP: localAddress(m.runs.Load(), port), Interval: second, Timeout: second, Deadline: second},
				Owner: &health.PortOwnerCheck{Pids: m.pids}, Shared: m.sharing.Load, PassedSockets: true,
			}
			if last = probe.Await(ctx); last == nil || ctx.Err() != nil {
				return last
			}
		}
	}
	return fmt.Errorf("it accepted no connection within %s: %w", timeout, errors.Unwrap(last))
}

// localAddress returns where this machine reaches a process on a port. Until it listens, that is the IPv4 loopback address.
func localAddress(p *proc.Process, port uint16) string {
	host := "127.0.0.1"
	if p != nil {
		groups, _ := sockets.GroupsOf(p.Pids(), []uint16{port}) // without any, the default stands
		for _, g := range groups {
			ip := g.At.Addr()
			if ip.String() == "127.0.0.1" || ip.IsUnspecified() && !g.IPv6Only() {
				host = "127.0.0.1"
				break
			}
			if host = ip.String(); ip.IsUnspecified() {
				host = "::1"
			}
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// healthy implements portHandler.
func (m *member) healthy(p *proc.Process) {
	if m.private != nil {
		return // see observeCheck
	}
	if !m.gated.Load() {
		m.admitClients(p)
	}
	bindings, _ := m.shareableListeners()
	m.bindings.Store(&bindings)
}

// admitClients gives p the connections at the standby sockets. If p is about to stop, they keep waiting for the next release.
func (m *member) admitClients(p *proc.Process) {
	m.standbyMu.Lock()
	defer m.standbyMu.Unlock()
	if !m.retiring.Load() {
		m.driver.standby.release(p, m.listens)
	}
}

// shareableListeners returns the addresses at which another socket can join the process's listeners.
func (m *member) shareableListeners() (bindings []sockets.Binding, groups []sockets.Group) {
	all, err := sockets.GroupsOf(members{m}.pids(), m.listens)
	if err != nil {
		m.log.Warn("cannot list the release's listeners; connections will be refused while it is down", "error", err)
	}
	for _, g := range all {
		if b, err := g.Binding(); err == nil { // else it does not share its port
			bindings, groups = append(bindings, b), append(groups, g)
		}
	}
	return bindings, groups
}

// exiting implements portHandler.
func (m *member) exiting() {
	if m.private != nil {
		m.withdraw()
		m.driver.proxies.sync()
	}
}

// finishRequests implements portHandler.
func (m *member) finishRequests(ctx context.Context) {
	if m.private != nil {
		m.drain(ctx, m.part.Goal.Deploy.DrainOrDefault())
	}
}
