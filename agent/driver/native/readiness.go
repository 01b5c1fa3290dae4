package native

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
)

// readiness is whether a process behind the proxy gets clients.
type readiness int

const (
	unavailable readiness = iota // gets no clients, and they do not wait for it
	expected                     // is starting, so clients wait for it
	unchecked                    // keeps the routing that the previous agent chose
	lastResort                   // gets clients only while no copy is ready
	ready                        // its last health check has passed
)

// reachability is what is known about one run of a process behind the proxy. It says nothing about the next run.
type reachability struct {
	mu            sync.Mutex
	process       *proc.Process
	state         readiness
	addresses     map[string]string // by port name
	expectedUntil time.Time
}

// readiness also returns the addresses of the process, if it listens.
func (m *member) readiness() (readiness, map[string]string) {
	r := &m.reach
	r.mu.Lock()
	defer r.mu.Unlock()
	switch patient := time.Now().Before(r.expectedUntil); {
	case r.process != nil && !r.process.Ended() && (r.state != unchecked || patient):
		return r.state, r.addresses
	case patient:
		return expected, nil
	}
	return unavailable, nil
}

// restartAddress returns where an accepted process last listened, or "".
func (m *member) restartAddress(port string) string {
	m.reach.mu.Lock()
	defer m.reach.mu.Unlock()
	select {
	case <-m.well:
		return m.reach.addresses[port]
	default:
		return ""
	}
}

// setReadiness records the state of a process that listens.
func (m *member) setReadiness(p *proc.Process, state readiness) {
	r := &m.reach
	r.mu.Lock()
	changed := r.process != p || r.state != state
	if changed {
		r.process, r.state, r.addresses = p, state, map[string]string{}
		for name, port := range m.private {
			r.addresses[name] = localAddress(p, uint16(port))
		}
	}
	r.mu.Unlock()
	if changed && m.service != nil {
		m.driver.proxies.sync()
	}
}

// expect makes clients wait for a process that starts after pause.
func (m *member) expect(pause time.Duration) {
	m.reach.mu.Lock()
	defer m.reach.mu.Unlock()
	if m.reach.expectedUntil = (time.Time{}); pause < proxy.HoldTimeout {
		m.reach.expectedUntil = time.Now().Add(pause + max(driver.AwaitLimit(m.check), listenTimeout))
	}
}

// withdraw takes the clients from a process that ends. They wait for its restart, but only once: a process that never
// becomes ready again refuses them. After a failed trial they wait for the previous release.
func (m *member) withdraw() {
	pause := time.Duration(0)
	m.reach.mu.Lock()
	select {
	case <-m.well:
		if m.reach.process == nil {
			pause = proxy.HoldTimeout
		}
	default:
	}
	m.reach.process = nil
	m.reach.mu.Unlock()
	m.expect(pause)
}

// expectRestart follows withdraw, once the pause before the restart is known.
func (m *member) expectRestart(pause time.Duration) {
	if state, _ := m.readiness(); state == expected {
		m.expect(pause)
	}
}

// observeCheck follows the health checks of a process behind the proxy.
func (m *member) observeCheck(err error) {
	p, deploy := m.runs.Load(), &m.part.Goal.Deploy
	m.reach.mu.Lock()
	listened := m.reach.process == p
	onlyBusy := listened && m.reach.state != unavailable && errors.Is(err, health.ErrTimeout)
	m.reach.mu.Unlock()
	switch {
	case err == nil:
		m.setReadiness(p, ready)
	case !listened:
	case onlyBusy, !deploy.ChecksOwnPort(): // such a check may go through the proxy
		m.setReadiness(p, lastResort)
	default:
		m.setReadiness(p, unavailable)
	}
}

// awaitPrivateListener lets clients reach a process as soon as it listens, unless its check can be relied on instead.
func (m *member) awaitPrivateListener(ctx context.Context, p *proc.Process) error {
	if m.part.Goal.Deploy.ChecksOwnPort() {
		return nil
	}
	groups, err := awaitListener(ctx, p, m.listens, within(listenTimeout))
	switch {
	case err != nil:
		return err
	case len(groups) == 0:
		return notListeningError{fmt.Errorf(`it did not listen on $PORT within %s, which switch = "proxy" requires`, listenTimeout)}
	case m.check == nil:
		m.setReadiness(p, ready)
	default:
		m.setReadiness(p, lastResort)
	}
	return nil
}
