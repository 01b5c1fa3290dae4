package netns

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/sockets"
)

// dialTimeout bounds the wait for room in the container's accept queue.
const dialTimeout = time.Minute

// inbound forwards connections from the host to the container. One goroutine calls update and close.
type inbound struct {
	host      *os.File // its network namespace
	ports     map[int]int
	listeners map[int]net.Listener // by port of the host
	changed   time.Time
	slots     chan struct{} // bounds the connections
	refused   chan struct{} // the container may have closed a listener
}

func newInbound(host *os.File, ports map[int]int, maxConnections int) *inbound {
	return &inbound{
		host: host, ports: ports, listeners: map[int]net.Listener{}, changed: time.Now(),
		slots: make(chan struct{}, maxConnections), refused: make(chan struct{}, 1),
	}
}

// update listens for exactly those ports on which the container does, and returns when to call it again.
func (in *inbound) update(ctx context.Context) (time.Duration, error) {
	all, err := sockets.Listeners(0)
	if err != nil {
		return maxWaitingPoll, nil //nolint:nilerr // a passing shortage must not end the container, and health checks show a lasting one
	}
	for outer, inner := range in.ports {
		wanted := slices.ContainsFunc(all, func(l sockets.Listener) bool {
			ip := l.At.Addr()
			return int(l.At.Port()) == inner && !l.V6Only && (ip.IsUnspecified() || ip.String() == ContainerAddress)
		})
		switch l := in.listeners[outer]; {
		case wanted == (l != nil):
			continue
		case wanted:
			err = within(in.host, func() error { return in.listen(ctx, outer, inner) })
		default:
			delete(in.listeners, outer)
			err = l.Close()
		}
		if in.changed = time.Now(); err != nil {
			return 0, err
		}
	}
	if len(in.listeners) == len(in.ports) {
		return maxPoll, nil
	}
	return min(minPoll+time.Since(in.changed)/20, maxWaitingPoll), nil
}

func (in *inbound) close() {
	for _, l := range in.listeners {
		_ = l.Close() // the process is about to exit
	}
}

func (in *inbound) listen(ctx context.Context, outer, inner int) error {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	l, err := config.Listen(ctx, "tcp4", "127.0.0.1:"+strconv.Itoa(outer))
	if err == nil {
		in.listeners[outer] = l
		go in.accept(ctx, l, ContainerAddress+":"+strconv.Itoa(inner))
	}
	return err
}

func (in *inbound) accept(ctx context.Context, l net.Listener, to string) {
	for {
		switch client, err := l.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // out of files or memory; the connection stays queued
			time.Sleep(maxWaitingPoll)
		default:
			in.slots <- struct{}{}
			go func() {
				in.forward(ctx, client.(*net.TCPConn), to)
				<-in.slots
			}()
		}
	}
}

// forward serves one connection. ctx ends when the container has exited.
func (in *inbound) forward(ctx context.Context, client *net.TCPConn, to string) {
	defer client.Close()
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.ParseIP(ClientAddress)}, Control: deferPortChoice}
	app, err := dialer.DialContext(ctx, "tcp4", to)
	if err != nil {
		_ = client.SetLinger(0) // a reset reports the failure
		select {
		case in.refused <- struct{}{}:
		default:
		}
		return
	}
	defer app.Close()
	defer context.AfterFunc(ctx, func() { _ = client.CloseRead() })() // do not wait for an idle client
	proxy.Splice(client, app)
}

// deferPortChoice lets connect choose the source port. Unlike bind, it can reuse one in TIME_WAIT.
func deferPortChoice(_, _ string, c syscall.RawConn) error {
	var err error
	control := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) })
	return errors.Join(control, err)
}
