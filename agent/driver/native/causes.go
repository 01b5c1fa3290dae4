package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// likelyCause implements portHandler.
func (m *member) likelyCause(failure error) string {
	if advice := m.portAdvice(failure); advice != "" || m.forwarded() {
		return advice
	}
	if m.running() {
		return m.listenerAdvice(failure)
	}
	switch text := strings.ToLower(failure.Error()); { // a keeper passes on only the text
	case strings.Contains(text, "address already in use") && m.mainPort() != 0:
		return fmt.Sprintf("another process has its port; check that it uses $PORT (%d)", m.mainPort())
	case lacksDependency(failure):
		return "a program or library that it needs is not installed or not in its PATH, or a file name is wrong"
	case unsetVariableRE.MatchString(failure.Error()):
		return "it needs an environment variable or a .env file: set variables in deploy.env or deploy.secrets, and make the file optional"
	case lacksService(failure):
		return "it cannot reach a service, such as its database: pass the address in deploy.env or deploy.secrets"
	}
	return dependencyAdvice(failure)
}

// dependencyInitRE matches the stack frame of a Go package's initialization, in a module other than the app's.
var dependencyInitRE = lazyregexp.New(`(?m)^(\S{1,100})\.init(?:\.\d+)?\(\)\n\t\S+@v\d`)

// dependencyAdvice explains a panic before a Go program's own code runs.
func dependencyAdvice(failure error) string {
	m := dependencyInitRE().FindStringSubmatch(failure.Error())
	if m == nil {
		return ""
	}
	return "a dependency may be too old for the worker's Go: try go get -u " + strings.ReplaceAll(m[1], "%2e", ".")
}

// unsetVariableRE matches the errors of Python, Ruby, shells and dotenv libraries.
var unsetVariableRE = regexp.MustCompile(`(?:KeyError|key not found): ["'][A-Z][A-Z0-9_]+["']|unbound variable|parameter not set|\.env: no such file|Error loading \.env`)

var connectErrorRE = regexp.MustCompile(`(?i)(ECONNREFUSED|ENOTFOUND\b|EAI_AGAIN|connection refused|no such host)`)

// lacksService recognizes a failed connection in a process's own output.
func lacksService(failure error) bool {
	return connectErrorRE.MatchString(applog.FailureOf(failure).Output)
}

var conflictRE = regexp.MustCompile(`(?i)\bf?lock|in use|already|busy|another|\bexists|EEXIST|\bpid|temporarily unavailable|timeout`)

// ownPIDRE matches what gunicorn logs about its own workers.
var ownPIDRE = regexp.MustCompile(`(?i)worker (with |exiting \(|\()pid:`)

// mayConflict reports whether a process that has exited printed nothing, or something that suggests a second copy as the cause.
func mayConflict(failure error) bool {
	output := applog.FailureOf(failure).Output
	return output == "" && !proc.RanOutOfMemory(failure) || conflictRE.MatchString(ownPIDRE.ReplaceAllString(output, ""))
}

// lacksDependency recognizes the errors of shells, Node.js, Python and Ruby for a missing program or library.
func lacksDependency(failure error) bool {
	return slices.ContainsFunc([]string{"exit status 127", "Cannot find module", "Cannot find package", "No module named", "cannot load such file"},
		func(text string) bool { return strings.Contains(failure.Error(), text) })
}

// notListeningError says that a process does not listen on $PORT.
type notListeningError struct{ error }

// listenerAdvice says where a running process listens, if that is not where its check or its clients go.
func (m *member) listenerAdvice(failure error) string {
	host, port := m.checkTarget()
	refused := errors.Is(failure, syscall.ECONNREFUSED)
	if _, ok := errors.AsType[notListeningError](failure); ok {
		host, port = netip.Addr{}, m.mainPort()
	}
	if port == 0 || !refused && !slices.Contains(m.listens, port) {
		return ""
	}
	own, known := listenersOf(members{m}.pids())
	onPort := slices.DeleteFunc(slices.Clone(own), func(l sockets.Listener) bool { return l.At.Port() != port })
	reachable := slices.ContainsFunc(sockets.Receivers(onPort, host), func(l sockets.Listener) bool { return !l.V6Only || host.Is6() })
	switch {
	case !known, len(own) == 0 && !refused:
	case len(own) == 0:
		return "it listens on no TCP port: it is not a server, or needs a longer health.deadline"
	case len(onPort) == 0 && port == m.mainPort() && m.spec.Launcher != nil:
		return fmt.Sprintf("it listens on %s, not on $PORT (%d): make it use $PORT, or set container.port = %d", addressList(own), port, own[0].At.Port())
	case len(onPort) == 0 && port == m.mainPort():
		return fmt.Sprintf("it listens on %s, not on $PORT (%d): make it use $PORT", addressList(own), port)
	case len(onPort) == 0:
		return fmt.Sprintf("it listens on %s, but the health check uses port %d", addressList(own), port)
	case host.IsValid() && !host.IsUnspecified() && !reachable:
		return fmt.Sprintf("it listens only on %s, but the health check connects to %s", addressList(onPort), host)
	}
	return ""
}

// checkTarget returns the local port of the health check, or 0. host is valid if the check names an IP address.
func (m *member) checkTarget() (host netip.Addr, port uint16) {
	if m.check == nil {
		return host, 0
	}
	spec := &m.check.Spec
	if proc.AsksForPort(spec.Exec) {
		return host, m.mainPort()
	}
	address, _ := m.check.Env.Expand(cmp.Or(spec.HTTP, "//"+spec.TCP)) // the check itself reports an error
	if u, err := url.Parse(address); err == nil {
		host, _ = netip.ParseAddr(u.Hostname()) // stays invalid for a name
	}
	return host, m.check.CheckedPort(context.Background())
}

// listenersOf returns the TCP listeners of processes. known is false if the agent cannot inspect all of them.
func listenersOf(pids []int) (own []sockets.Listener, known bool) {
	all, err := sockets.Listeners(0)
	_, hidden := sockets.Find(pids, 0)
	held := sockets.HeldBy(pids)
	return slices.DeleteFunc(all, func(l sockets.Listener) bool { return held[l.Inode] == "" }), err == nil && !hidden
}

func addressList(all []sockets.Listener) string {
	var addresses []string
	for _, l := range all {
		addresses = append(addresses, l.At.String())
	}
	addresses = slices.Compact(slices.Sorted(slices.Values(addresses)))
	return strings.Join(addresses[:min(len(addresses), maxNamedSockets)], ", ")
}
