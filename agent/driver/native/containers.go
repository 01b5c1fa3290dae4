package native

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
)

const (
	// refreshInterval is how often a container's files for name resolution are compared with the host's.
	refreshInterval = 3 * time.Second
	maxNamedSockets = 8 // in an error
)

var bindFailureRE = regexp.MustCompile(`(?i)\bbind|already in use|EADDRINUSE|listen.*(denied|EACCES)|Errno 13\] Permission denied(\W*$|\n)`)

// forwarded reports whether the process is reached through the ports of a container's private network.
func (m *member) forwarded() bool {
	c := m.part.Goal.Deploy.Container
	return m.private != nil && c != nil && c.Port != 0
}

// containerPorts returns the ports in the private network, by name and by private port of the host.
func (m *member) containerPorts() (named map[string]int, forward map[int]int) {
	if !m.forwarded() {
		return nil, nil
	}
	c := m.part.Goal.Deploy.Container
	named, forward = map[string]int{}, map[int]int{}
	for name, private := range m.private {
		if named[name] = cmp.Or(c.Ports[name], m.part.Ports[name]); name == "" {
			named[name] = c.Port
		}
		forward[private] = named[name]
	}
	return named, forward
}

// environments returns the variables of the process and of its check. They differ if the check is made from outside a private network.
func (m *member) environments() (process, check proc.Env, err error) {
	if check, err = m.environment(); err != nil || !m.forwarded() {
		return check, check, err
	}
	ports, _ := m.containerPorts()
	if own, err := strconv.Atoi(m.spec.Launcher.Env()["PORT"]); err == nil { // it may be that of an internal server
		ports[""] = own
	}
	process, _ = m.part.EnvWith(ports) // environment has handled the same error
	if h := m.part.Goal.Deploy.Health; h != nil && len(h.Exec) > 0 {
		check = process
	}
	return process, check, nil
}

// followHost keeps a container's files for name resolution up to date, until the service ends.
func (m *member) followHost() {
	for failing := false; ; {
		select {
		case <-m.done:
			return
		case <-time.After(refreshInterval):
		}
		if m.running() {
			err := m.spec.Launcher.Refresh(m.runs.Load().Pid)
			if err != nil && !failing {
				m.log.Warn("cannot update the container's hosts and resolv.conf", "error", err)
			}
			failing = err != nil
		}
	}
}

// portAdvice says what to change if a container's ports explain a failed trial.
func (m *member) portAdvice(failure error) string {
	if m.spec.Launcher == nil || !m.part.Serves {
		return ""
	}
	if m.forwarded() {
		return m.forwardingAdvice()
	}
	exposed := m.spec.Launcher.ExposedPorts()
	if serves, _ := m.servesMainPort(); serves || len(exposed) == 0 || slices.Contains(exposed, int(m.mainPort())) ||
		!m.running() && !bindFailureRE.MatchString(failure.Error()) {
		return ""
	}
	return fmt.Sprintf("the image has EXPOSE %d and did not listen on $PORT: if its port is fixed, set container.port = %[1]d", exposed[0])
}

// forwardingAdvice says where a running container listens, if that is not where its clients or its check go.
func (m *member) forwardingAdvice() string {
	if !m.running() {
		return ""
	}
	p := m.runs.Load()
	all, err := sockets.ListenersOf(p.Pid)
	if err != nil {
		return "" // it has exited
	}
	where := cmp.Or(addressList(all), "no TCP port")
	_, forward := m.containerPorts()
	for _, port := range []uint16{m.mainPort(), cmp.Or(m.checked, m.mainPort())} {
		if groups, err := sockets.GroupsOf(p.Pids(), []uint16{port}); err == nil && len(groups) == 0 {
			setting := "container.port"
			if port != m.mainPort() {
				setting = "container.ports"
			}
			return fmt.Sprintf("the container listens on %s, but %s needs 0.0.0.0:%d", where, setting, forward[int(port)])
		}
	}
	return ""
}

// checkNamedPorts implements portHandler. A port in container.ports may be unused, but a listener that no client can reach is a mistake.
func (m *member) checkNamedPorts() error {
	if !m.forwarded() || !m.running() {
		return nil
	}
	all, _ := sockets.ListenersOf(m.runs.Load().Pid) // none if it has exited
	for name, port := range m.part.Goal.Deploy.Container.Ports {
		listens := func(loopback bool) bool {
			return slices.ContainsFunc(all, func(l sockets.Listener) bool { return int(l.At.Port()) == port && l.At.Addr().IsLoopback() == loopback })
		}
		if m.private[name] != 0 && listens(true) && !listens(false) {
			return fmt.Errorf("the container listens on port %d of its loopback address only, but container.ports needs 0.0.0.0:%[1]d", port)
		}
	}
	return nil
}
