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

// PortOwnerCheck tells whether a health check was answered by the release that it is about. Another
// app on the same port, a daemon that an earlier release left behind or any server of the
// machine would pass it as well. It belongs to one checker, which asks it one question at a time.
//
// What is asked at another machine is not its business, nor what no socket of this network
// namespace takes: the kernel has passed that on, mostly to a container.
type PortOwnerCheck struct {
	Pids      func() ([]int, error) // the release's processes; nil: only its hooks know them, and other apps' alone are strangers
	Activated func() bool           // systemd listens for the release; nil: it does not
	Env       proc.Env              // the release's, by which processes are known that its tree lost

	// Where a listener's holder was found last, by the socket's inode: a path under /proc. So a
	// check costs two questions to the kernel and one link, and no look at all processes.
	own    map[uint64]string
	others map[uint64]foundHolder
	proxy  uint64 // the listener of one that has passed questions on to the release; it may have kept the answer
}

// foundHolder is where a listener's holder was found among all processes; an empty path: nowhere.
type foundHolder struct {
	path string
	at   time.Time
}

// Bounds of what a witness remembers and how often it looks at all processes.
const (
	maxHolders = 64 // listeners: an app has a few, one after the other
	searchEach = 30 * time.Second
)

// question is what a health check has asked, and where.
type question struct {
	to    netip.AddrPort
	meant bool // the app's file names the port in figures: a proxy may be there
	http  bool // a proxy has passed it on; a mere connection it may keep to itself
}

// checkAnswer returns an error if another than the release has answered. note says what could not be
// told, or was taken on trust.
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

// checkHolder returns an error if others than the release listen at a port, and it does not. A proxy that passes
// questions on to it may.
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

// checkListener returns an error if a socket belongs to another than the release.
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
	case q.meant && other.pid != os.Getpid() && (hidden || w.proxy == l.Inode || passesOn(other, q.http, pids)):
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
	if n, ok := sockets.InodeAt(was.path); ok && n == inode || known && was.path == "" && time.Since(was.at) < searchEach {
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
	app, appDir, generation string // what Starling has told it, if it is of a release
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
	if err != nil { // another user's, which is none of ours
		return h
	}
	for entry := range bytes.SplitSeq(b, []byte{0}) {
		name, value, _ := strings.Cut(string(entry), "=")
		switch name {
		case "STARLING_APP":
			if starling.CheckName("app", value) == nil { // else it is no word of ours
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

// Programs that run containers, by the names of their processes: what a release starts by them
// is not among its own, since it is a daemon's child.
var (
	containerClients = []string{"docker", "docker-compose", "podman", "podman-compose", "nerdctl", "ctr", "crictl"}
	containerKeepers = []string{"docker-proxy", "dockerd", "containerd-shim", "conmon", "rootlessport", "rootlesskit", "slirp4netns", "pasta", "passt"}
)

// runsContainers reports whether any of a release's processes is a container's client.
func runsContainers(pids []int) bool {
	return slices.ContainsFunc(pids, func(pid int) bool { return slices.Contains(containerClients, processName(strconv.Itoa(pid))) })
}

// contained reports whether a process passes a container's port on, or runs in one.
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

// passesOn reports whether a process may be a proxy before a release: it has passed the question on, so that
// somebody has connected to the release of late. What cannot be seen is believed if the release takes connections
// at all: at a Unix socket, and what a proxy does with a mere connection; but an app of ours has one for itself.
func passesOn(other holder, http bool, pids []int) bool {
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
		found, _ := sockets.Each(pid, func(_ string, inode uint64) bool { // one that has ended has none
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
