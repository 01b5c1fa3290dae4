package health

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// PortOwnerCheck verifies that the release itself answered a health check. Otherwise another app on the same port, a
// daemon left by an earlier release or any other local server could pass it. It belongs to one Checker, and is not safe
// for concurrent use.
//
// It ignores checks of other machines, and addresses without a listener in this network namespace: the kernel has
// forwarded those connections, usually to a container.
type PortOwnerCheck struct {
	Pids      func() ([]int, error) // the release's processes; nil if hooks start them, and then only other apps' processes are rejected
	Activated func() bool           // reports whether the release uses systemd socket activation; nil: it does not
	Env       proc.Env              // the release's environment, which identifies processes that have left its tree

	// own and others cache the /proc path of each listener's descriptor, by inode. A check then costs two kernel queries and
	// one readlink, instead of a scan of all processes.
	own    map[uint64]string
	others map[uint64]foundHolder
	proxy  uint64 // inode of a proxy that has forwarded a check to the release; it may answer later ones from its cache
}

// foundHolder is the result of scanning all processes for a listener. The path is empty if none holds it.
type foundHolder struct {
	path string
	at   time.Time
}

// Limits of a PortOwnerCheck's caches, and of how often it scans all processes.
const (
	maxHolders     = 64 // listeners per cache; an app has only a few at a time
	searchInterval = 30 * time.Second
)

// question describes the connection that a health check has made.
type question struct {
	to    netip.AddrPort
	meant bool // the app file gives a literal port number, so a proxy may be listening there
	http  bool // an HTTP check, which a proxy must forward; it need not forward a bare TCP connection
}

// checkAnswer fails if a process outside the release has answered. note describes what could not be verified or was assumed.
func (w *PortOwnerCheck) checkAnswer(q question) (note string, err error) {
	if w == nil || !isLocal(q.to.Addr()) {
		return "", nil
	}
	all, err := sockets.Listeners(q.to.Port())
	if err != nil {
		return "cannot tell which process answers the health check: " + err.Error(), nil
	}
	for _, l := range sockets.Receivers(all, q.to.Addr()) {
		said, err := w.checkListener(q, l)
		if err != nil {
			return "", err
		}
		if said != "" {
			note = said
		}
	}
	return note, nil
}

// checkHolder fails if only processes outside the release listen on a port. A proxy in front of the release is accepted.
func (w *PortOwnerCheck) checkHolder(port uint16) (note string, err error) {
	if w == nil {
		return "", nil
	}
	all, err := sockets.Listeners(port)
	if err != nil {
		return "cannot tell which process answers the health check: " + err.Error(), nil
	}
	var stranger error
	for _, l := range all {
		note, err := w.checkListener(question{to: l.At, meant: true, http: true}, l)
		if err == nil {
			return note, nil
		}
		stranger = cmp.Or(stranger, err)
	}
	return "", stranger
}

// checkListener fails if a socket belongs to a process outside the release.
func (w *PortOwnerCheck) checkListener(q question, l sockets.Listener) (note string, err error) {
	if n, ok := sockets.InodeAt(w.own[l.Inode]); ok && n == l.Inode {
		return "", nil
	}
	if w.Pids == nil {
		if other := HolderAt(w.search(l.Inode)); other.app != "" && other.appDir != w.Env[proc.EnvAppDir] && !q.meant {
			return "", fmt.Errorf("%s is answered by %s, not by this one", q.to, other)
		}
		return "", nil
	}
	pids, err := w.Pids()
	if err != nil {
		return fmt.Sprintf("cannot tell whether this release itself answers at %s: %v", q.to, err), nil
	}
	path, hidden := sockets.Find(pids, l.Inode)
	if path != "" {
		w.own = remember(w.own, l.Inode, path)
		return "", nil
	}
	path = w.search(l.Inode)
	other := HolderAt(path)
	if path == "" {
		other.name = "a process of user " + proc.UserName(l.UID) + " that the agent has no permission to inspect"
	}
	switch {
	case path == "" && hidden:
		return fmt.Sprintf("cannot tell whether this release itself answers at %s: the agent needs root or CAP_SYS_PTRACE to see which sockets the release's processes hold", q.to), nil
	case other.appDir == w.Env[proc.EnvAppDir] && other.generation == w.Env["STARLING_GENERATION"] && other.appDir != "":
		w.own = remember(w.own, l.Inode, path) // it has left the tree, as daemons do
		return "", nil
	case other.name == "systemd" && w.Activated != nil && w.Activated():
		return "", nil
	case other.contained() && runsContainers(pids):
		return "", nil
	case q.meant && other.pid != os.Getpid() && (hidden || w.proxy == l.Inode || mayBeProxy(other, q.http, pids)):
		if q.http {
			w.proxy = l.Inode
		}
		return fmt.Sprintf("%s is answered by %s, which is assumed to be a proxy in front of this release", q.to, other), nil
	case other.appDir == w.Env[proc.EnvAppDir] && other.appDir != "":
		return "", fmt.Errorf("%s is answered by %s, which was left behind by an earlier release of this app, not by this release", q.to, other)
	default:
		return "", fmt.Errorf("%s is answered by %s, not by this release; if that is intended, use an exec check with a literal port number", q.to, other)
	}
}

// search finds a listener's holder among all processes of the machine.
func (w *PortOwnerCheck) search(inode uint64) string {
	was, known := w.others[inode]
	if n, ok := sockets.InodeAt(was.path); ok && n == inode || known && was.path == "" && time.Since(was.at) < searchInterval {
		return was.path
	}
	path, _ := sockets.Find(sockets.AllProcesses(), inode)
	w.others = remember(w.others, inode, foundHolder{path, time.Now()})
	return path
}

func remember[V any](holders map[uint64]V, inode uint64, v V) map[uint64]V {
	if holders == nil || len(holders) >= maxHolders {
		holders = map[uint64]V{}
	}
	holders[inode] = v
	return holders
}

// isLocal reports whether an address is one of this machine's.
func isLocal(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		if !ok {
			return false
		}
		own, ok := netip.AddrFromSlice(n.IP)
		return ok && own.Unmap() == ip
	})
}

// holder is a process that holds a listener.
type holder struct {
	pid                     int
	name                    string
	app, appDir, generation string // from its environment, if it belongs to a release
}

func (h holder) String() string {
	switch {
	case h.pid == 0:
		return h.name
	case h.app != "":
		return fmt.Sprintf("%s (process %d of app %s)", h.name, h.pid, h.app)
	}
	return fmt.Sprintf("%s (process %d)", h.name, h.pid)
}

// HolderAt describes the process that a path under /proc/PID leads to.
func HolderAt(path string) holder {
	parts := strings.Split(path, "/") // "", proc, PID, fd, N
	if len(parts) < 3 {
		return holder{}
	}
	h := holder{name: processName(parts[2])}
	h.pid, _ = strconv.Atoi(parts[2]) // it came from a number
	b, err := os.ReadFile(filepath.Join("/proc", parts[2], "environ"))
	if err != nil { // another user's process, so not one of a release
		return h
	}
	for entry := range bytes.SplitSeq(b, []byte{0}) {
		name, value, _ := strings.Cut(string(entry), "=")
		switch name {
		case "STARLING_APP":
			if starling.CheckName("app", value) == nil { // otherwise Starling did not set it
				h.app = value
			}
		case proc.EnvAppDir:
			h.appDir = value
		case "STARLING_GENERATION":
			h.generation = value
		}
	}
	return h
}

func processName(pid string) string {
	b, err := os.ReadFile(filepath.Join("/proc", pid, "comm"))
	if err != nil {
		return "a process that has just exited"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return -1
	}, string(b))
}

// Process names of container tools. A container that a release starts with them is a daemon's child, and so is outside
// the release's process tree.
var (
	containerClients = []string{"docker", "docker-compose", "podman", "podman-compose", "nerdctl", "ctr", "crictl"}
	containerKeepers = []string{"docker-proxy", "dockerd", "containerd-shim", "conmon", "rootlessport", "rootlesskit", "slirp4netns", "pasta", "passt"}
)

// runsContainers reports whether any of a release's processes is one of containerClients.
func runsContainers(pids []int) bool {
	return slices.ContainsFunc(pids, func(pid int) bool { return slices.Contains(containerClients, processName(strconv.Itoa(pid))) })
}

// contained reports whether a process forwards a container's port, or runs in a container.
func (h holder) contained() bool {
	const maxAncestors = 32
	for pid, n := h.pid, 0; pid > 1 && n < maxAncestors; pid, n = proc.ParentOf(pid), n+1 {
		name := processName(strconv.Itoa(pid))
		if slices.ContainsFunc(containerKeepers, func(k string) bool { return strings.HasPrefix(name, k) }) {
			return true
		}
	}
	return false
}

// mayBeProxy reports whether a process may be a proxy in front of the release. The evidence is a recent connection to the
// release. Where none can be observed, it is enough that the release listens: on a Unix socket, or for a check that is
// not HTTP, unless the process belongs to a Starling app.
func mayBeProxy(other holder, http bool, pids []int) bool {
	unixOnes, err := sockets.UnixListeners()
	if err != nil {
		return false
	}
	tcp, err := sockets.Listeners(0)
	if err != nil {
		return false
	}
	ports := map[uint64]uint16{}
	for _, l := range tcp {
		ports[l.Inode] = l.At.Port()
	}
	return slices.ContainsFunc(pids, func(pid int) bool {
		found, _ := sockets.Each(pid, func(_ string, inode uint64) bool { // a process that has exited has no sockets
			port, ok := ports[inode]
			if !ok || !http && other.app == "" {
				return ok || unixOnes[inode]
			}
			reached, err := sockets.Connected(port)
			return err == nil && reached
		})
		return found
	})
}
