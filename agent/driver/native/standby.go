package native

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/sockets"
)

const (
	// standbyTimeout is how long connections wait for a release. Then they are reset, and new ones refused.
	standbyTimeout = 30 * time.Second
	// relayTimeout bounds connecting a waiting client to the release.
	relayTimeout = 10 * time.Second
)

// standby holds an app's addresses while it is down, so that connections wait in a listen queue instead of being refused.
// Its sockets exist only from the moment a release is drained or has crashed until the next one is ready.
type standby struct {
	log *slog.Logger

	mu      sync.Mutex
	sockets []*standbySocket
}

type standbySocket struct {
	sockets.Address
	file   *os.File
	fd     int
	inode  uint64
	expiry *time.Timer // nil until the previous release has stopped
}

// open joins the listeners of a release that is about to stop, and takes all new connections from them.
// It reports whether there is a standby socket at that address now.
func (s *standby) open(b sockets.Binding, listeners int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.sockets, func(k *standbySocket) bool { return k.Address == b.Address }); i >= 0 {
		return true
	}
	k, err := joinListeners(b, listeners)
	if err != nil {
		s.log.Warn("connections will be refused until the next release listens", "address", b.At, "error", err)
		return false
	}
	s.sockets = append(s.sockets, k)
	return true
}

func joinListeners(b sockets.Binding, expected int) (*standbySocket, error) {
	all, err := sockets.Listeners(b.At.Port())
	if err != nil {
		return nil, err
	}
	if len(slices.DeleteFunc(all, func(l sockets.Listener) bool { return l.At != b.At || l.V6 != b.V6 })) != expected {
		return nil, errors.New("another program is also listening there")
	}
	f, err := b.Listen()
	if err != nil {
		return nil, err
	}
	k := &standbySocket{Address: b.Address, file: f, fd: int(f.Fd())}
	var st unix.Stat_t
	if err := errors.Join(unix.Fstat(k.fd, &st), unix.SetNonblock(k.fd, true), sockets.Attach(k.fd, sockets.AnyOf(expected, 1))); err != nil {
		k.close()
		return nil, err
	}
	k.inode = st.Ino
	return k, nil
}

func (k *standbySocket) close() {
	if k.expiry != nil {
		k.expiry.Stop()
	}
	_ = unix.Shutdown(k.fd, unix.SHUT_RD) // stops listening even if a child between fork and exec has a copy
	_ = k.file.Close()                    // nothing was written
}

func (s *standby) each(ports []uint16, do func(*standbySocket)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.sockets {
		if slices.Contains(ports, k.At.Port()) {
			do(k)
		}
	}
}

// expect is called when the standby sockets are the only listeners. It lets health checks through
// to the next release, and starts the timeout.
func (s *standby) expect(ports []uint16) {
	s.each(ports, func(k *standbySocket) {
		if err := sockets.Attach(k.fd, sockets.ChecksAfter(1)); err != nil {
			s.log.Warn("health checks may not reach the next release", "address", k.At, "error", err)
		}
	})
	s.extend(ports, standbyTimeout)
}

// extend lets connections wait for d from now.
func (s *standby) extend(ports []uint16, d time.Duration) {
	s.each(ports, func(k *standbySocket) {
		if k.expiry != nil {
			k.expiry.Stop()
		}
		k.expiry = time.AfterFunc(d, func() {
			for _, expired := range s.take(func(other *standbySocket) bool { return other == k }) {
				s.log.Warn("no release became ready in time; connections are refused", "address", k.At, "after", d)
				expired.close()
			}
		})
	})
}

func (s *standby) holds(ports []uint16) (held bool) {
	s.each(ports, func(*standbySocket) { held = true })
	return held
}

// coversExactly reports whether the standby sockets on the groups' ports are all at addresses of the groups.
// Only then can the kernel pass health checks to the release.
func (s *standby) coversExactly(groups []sockets.Group) bool {
	exact := true
	for _, g := range groups {
		s.each([]uint16{g.At.Port()}, func(k *standbySocket) { exact = exact && sockets.IndexOf(groups, k.Address) >= 0 })
	}
	return exact
}

// guards reports whether each group has a standby socket at its address, which keeps clients from it.
func (s *standby) guards(groups []sockets.Group) bool {
	return len(groups) > 0 && !slices.ContainsFunc(groups, func(g sockets.Group) bool {
		guarded := false
		s.each([]uint16{g.At.Port()}, func(k *standbySocket) { guarded = guarded || k.Address == g.Address })
		return !guarded
	})
}

// uncover closes the standby sockets at other addresses that the kernel prefers to those of the groups, so that health checks
// arrive. Their connections go on waiting at the groups' own standby sockets.
func (s *standby) uncover(groups []sockets.Group) {
	for _, k := range s.take(func(k *standbySocket) bool {
		return sockets.IndexOf(groups, k.Address) < 0 &&
			slices.ContainsFunc(groups, func(g sockets.Group) bool { return k.Shadows(g.Address) })
	}) {
		s.closeAndRelay(k)
	}
}

func (s *standby) inodes() (all []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.sockets {
		all = append(all, k.inode)
	}
	return all
}

// take removes sockets from the set. The caller closes them.
func (s *standby) take(match func(*standbySocket) bool) (taken []*standbySocket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets = slices.DeleteFunc(s.sockets, func(k *standbySocket) bool {
		if match(k) {
			taken = append(taken, k)
		}
		return match(k)
	})
	return taken
}

// close resets the connections that wait on some ports.
func (s *standby) close(port func(uint16) bool) {
	for _, k := range s.take(func(k *standbySocket) bool { return port(k.At.Port()) }) {
		k.close()
	}
}

// vacate closes the sockets on some ports, and relays their connections to whatever listens there next.
func (s *standby) vacate(ports []uint16) {
	for _, k := range s.take(func(k *standbySocket) bool { return slices.Contains(ports, k.At.Port()) }) {
		s.closeAndRelay(k)
	}
}

// release gives a process the connections on its ports, including those that wait.
func (s *standby) release(p *proc.Process, ports []uint16) {
	for waiting := within(otherPortsTimeout); s.holds(ports); time.Sleep(pollPause) {
		groups, err := sockets.GroupsOf(p.Pids(), ports)
		if err != nil || !waiting() {
			s.vacate(ports)
			return
		}
		if p.Ended() {
			return // they wait for the next process
		}
		for _, k := range s.take(func(k *standbySocket) bool {
			return slices.ContainsFunc(groups, func(g sockets.Group) bool { return g.At.Port() == k.At.Port() })
		}) {
			s.handOver(k, groups)
		}
	}
}

func (s *standby) handOver(k *standbySocket, groups []sockets.Group) {
	i := sockets.IndexOf(groups, k.Address)
	if i < 0 || sockets.Attach(k.fd, sockets.AnyOf(1, len(groups[i].Inodes))) != nil {
		s.closeAndRelay(k) // the release listens on another address
		return
	}
	for handshakes := within(handshakeTime); ; time.Sleep(pollPause) {
		pending := handshakes() && sockets.Handshaking([]uint16{k.At.Port()})
		s.relay(s.acceptAll(k))
		if !pending {
			break
		}
	}
	s.closeAndRelay(k)
	if err := groups[i].Steer(nil); err != nil {
		s.log.Warn("cannot restore the kernel's load balancing across the release's listeners", "error", err)
	}
}

func (s *standby) closeAndRelay(k *standbySocket) {
	waiting := s.acceptAll(k)
	k.close()
	s.relay(waiting)
}

// acceptAll empties the socket's queue, as far as its length at the start.
func (s *standby) acceptAll(k *standbySocket) (conns []net.Conn) {
	for range 2 * unix.SOMAXCONN {
		fd, _, err := unix.Accept4(k.fd, unix.SOCK_CLOEXEC)
		if errors.Is(err, unix.EINTR) || errors.Is(err, unix.ECONNABORTED) {
			continue
		}
		var conn net.Conn
		if err == nil {
			f := os.NewFile(uintptr(fd), "waiting client")
			conn, err = net.FileConn(f)
			_ = f.Close() // conn has its own descriptor
		}
		if err != nil {
			if !errors.Is(err, unix.EAGAIN) {
				s.log.Warn("connections queued for the release were lost", "error", err)
			}
			break
		}
		conns = append(conns, conn)
	}
	return conns
}

// relay connects each client to the address that it dialled, which therefore exists whatever IP versions are enabled.
func (s *standby) relay(clients []net.Conn) {
	for _, client := range clients {
		go func() {
			defer client.Close()
			for waiting := within(relayTimeout); ; time.Sleep(pollPause) {
				server, err := net.DialTimeout("tcp", client.LocalAddr().String(), relayTimeout)
				if err == nil {
					defer server.Close()
					proxy.Splice(client, server)
					return
				}
				if !errors.Is(err, syscall.ECONNREFUSED) || !waiting() { // a proxy may be about to bind
					s.log.Warn("a connection queued for the release was lost", "error", err)
					return
				}
			}
		}()
	}
}
