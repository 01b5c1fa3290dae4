package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
)

// porch is where connections wait while a release is being started again, or another one that must not run beside it. It
// listens where the release does, behind it: the kernel gives it nothing for as long as the release is there. See handover.go
// for how sockets are numbered: the last one takes the place of one that closes, so the porch comes after the release's own, and
// is left before another release is to take over from this one.
type porch struct {
	ports []uint16
	log   *slog.Logger

	mu    sync.Mutex
	halls []hall
	late  *time.Timer // closes it; nil: it is behind a release that is there
}

// hall is the part of a porch at one address.
type hall struct {
	door
	ln     *net.TCPListener
	before int // sockets of the release
}

// Of waiting.
const (
	porchBacklog = 4096             // connections, or what the machine allows
	porchFor     = 30 * time.Second // a release that is not there by then is away: who asks is to hear so
	lastArrival  = 50 * time.Millisecond
	aloneWithin  = time.Second
)

// open has connections wait when a release, which listens now, ends.
func (w *porch) open(p *proc.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	doors, err := doorsOf(pack{p}, w.ports)
	defer closeDoors(doors)
	if err != nil || len(w.halls) > 0 {
		return // its port is its own: nobody can wait there
	}
	for _, d := range doors {
		h, err := d.hall()
		if err != nil {
			w.log.Warn("connections will be refused while the release is started again", "address", d.at, "error", err)
			continue
		}
		w.halls = append(w.halls, h)
	}
}

// awaitAlone waits until no socket but a door's listens at its address. One of the release before may live on in a child of the agent
// between fork and exec. If it closed later, a hall would take its place, and get all connections for good.
func (d door) awaitAlone() error {
	for began := time.Now(); ; time.Sleep(drainPause) {
		all, err := sockets.Listeners(d.at.Port())
		if err != nil {
			return err
		}
		if len(slices.DeleteFunc(all, func(l sockets.Listener) bool { return l.At != d.at || l.V6 != d.v6 })) <= d.sockets {
			return nil
		}
		if time.Since(began) > aloneWithin {
			return errors.New("another program listens there, too")
		}
	}
}

// hall makes a socket that listens behind those of a door.
func (d door) hall() (hall, error) {
	if err := d.awaitAlone(); err != nil {
		return hall{}, err
	}
	if err := d.steer(anyOf(0, d.sockets)); err != nil {
		return hall{}, err
	}
	family := unix.AF_INET
	if d.v6 {
		family = unix.AF_INET6
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return hall{}, err
	}
	f := os.NewFile(uintptr(fd), "porch")
	defer f.Close() // the listener has a descriptor of its own
	var st unix.Stat_t
	err = unix.Fstat(d.fd, &st)
	if err == nil {
		err = unix.Fchown(fd, int(st.Uid), -1) // only sockets of one user share an address
	}
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	}
	if err == nil && d.v6 {
		var only int
		if only, err = unix.GetsockoptInt(d.fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY); err == nil {
			err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only)
		}
	}
	if err == nil {
		err = unix.Bind(fd, d.sockaddr())
	}
	if err == nil {
		err = unix.Listen(fd, porchBacklog)
	}
	if err != nil {
		return hall{}, err
	}
	ln, err := net.FileListener(f)
	if err != nil {
		return hall{}, err
	}
	out := hall{door: door{at: d.at, v6: d.v6, sockets: 1}, ln: ln.(*net.TCPListener), before: d.sockets}
	if out.fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err != nil {
		return hall{}, errors.Join(err, ln.Close())
	}
	return out, nil
}

func (d door) sockaddr() unix.Sockaddr {
	if d.v6 {
		return &unix.SockaddrInet6{Port: int(d.at.Port()), Addr: d.at.Addr().As16()}
	}
	return &unix.SockaddrInet4{Port: int(d.at.Port()), Addr: d.at.Addr().As4()}
}

// hold has connections wait from now on: the release has ended. Health checks go to the next one.
func (w *porch) hold() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.halls) == 0 || w.late != nil {
		return
	}
	for _, h := range w.halls {
		if err := h.steer(checksToNext(1)); err != nil {
			w.log.Warn("health checks may have to wait", "error", err)
		}
	}
	w.late = time.AfterFunc(porchFor, w.close)
}

// gather has new connections wait already, while the release ends what it has under way.
func (w *porch) gather() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.halls {
		if err := h.steer(anyOf(h.before, 1)); err != nil {
			w.log.Warn("connections will be refused until the next release is there", "error", err)
		}
	}
	return len(w.halls) > 0
}

// held reports whether connections wait for a release to come up.
func (w *porch) held() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.late != nil && len(w.halls) > 0
}

// close refuses who waits, and who comes.
func (w *porch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shut()
}

func (w *porch) shut() {
	for _, h := range w.halls {
		_ = unix.Shutdown(h.fd, unix.SHUT_RD) // now, though a child between fork and exec has a copy; or it listens no more
		_ = h.ln.Close()                      // nothing is written to it
		closeDoors([]door{h.door})
	}
	w.halls = nil
	if w.late != nil {
		w.late.Stop()
		w.late = nil
	}
}

// letIn gives a release that is well all connections, those that have waited too.
func (w *porch) letIn(p *proc.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.late == nil {
		return
	}
	doors, err := doorsOf(pack{p}, w.ports)
	defer closeDoors(doors)
	if err != nil {
		w.log.Warn("connections that waited for the release are lost", "error", err)
	}
	for _, h := range w.halls {
		i := slices.IndexFunc(doors, func(d door) bool { return d.at == h.at && d.v6 == h.v6 })
		if i < 0 || h.steer(anyOf(1, doors[i].sockets)) != nil {
			continue // it listens elsewhere now
		}
		for {
			_ = h.ln.SetDeadline(time.Now().Add(lastArrival)) // it has no other way to fail than Accept
			c, err := h.ln.Accept()
			if err != nil {
				break
			}
			go relay(c, h.reach(), w.log)
		}
	}
	w.shut()
}

// without leaves out the porch's own sockets.
func (w *porch) without(all []sockets.Listener) []sockets.Listener {
	own := w.inodes()
	return slices.DeleteFunc(slices.Clone(all), func(l sockets.Listener) bool { return slices.Contains(own, l.Inode) })
}

// inodes names the porch's sockets among those of the machine.
func (w *porch) inodes() (out []uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.halls {
		var st unix.Stat_t
		if unix.Fstat(h.fd, &st) == nil {
			out = append(out, st.Ino)
		}
	}
	return out
}

// reach is where the release behind a door is found from this machine.
func (d door) reach() string {
	ip := d.at.Addr()
	if ip.IsUnspecified() {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		if d.v6 {
			ip = netip.IPv6Loopback()
		}
	}
	return netip.AddrPortFrom(ip, d.at.Port()).String()
}

// relay passes a connection that has waited on, until both sides have said all.
func relay(c net.Conn, address string, log *slog.Logger) {
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), porchFor)
	to, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	cancel()
	if err != nil {
		log.Warn("a connection that waited for the release is lost", "error", err)
		return
	}
	defer to.Close()
	back := make(chan struct{})
	go func() {
		defer close(back)
		shovel(c, to)
	}()
	shovel(to, c)
	<-back
}

// shovel copies until one side has said all, and passes that on.
func shovel(to, from net.Conn) {
	_, err := io.Copy(to, from)
	if half, ok := to.(*net.TCPConn); ok && err == nil {
		_ = half.CloseWrite() // or the other side has gone
		return
	}
	_ = to.Close()
	_ = from.Close()
}
