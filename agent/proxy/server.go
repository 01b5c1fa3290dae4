package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	acceptPause = 50 * time.Millisecond // after an error such as too many open files
	exitPoll    = 20 * time.Millisecond
	// routesTimeout ends a proxy whose agent was killed before it sent routes.
	routesTimeout = 10 * time.Minute
	// retiredIdleTimeout is how long a retired proxy waits for idle clients to send a last request, whose response
	// tells them to reconnect. Closing a connection without notice can fail a request that is on its way.
	retiredIdleTimeout = time.Minute
	// closeTimeout is how long a closed proxy lets connections finish. The app's own stop ends them sooner.
	closeTimeout = starling.MaxStopTimeout
	// agentSilence without a control request means that the agent is down. It asks every 2 s.
	agentSilence = 6 * time.Second
	// reservedFiles are not for clients, so that the agent can always connect.
	reservedFiles = 64
)

// server is a running proxy.
type server struct {
	address  string // as in Launch
	program  string // see Status
	failures *failureLog
	counter  *counter
	public   *listener

	assets    *assets.Reader // may be nil
	anyOrigin atomic.Bool    // the app has let pages of all sites read one of its assets
	pages     firstPages

	retiring      context.Context // ends when it stops accepting connections
	retire, close context.CancelFunc
	routed        func() // starts accepting connections

	silence    *time.Timer // fires when the agent has made no request for agentSilence
	unattended atomic.Bool // see Status
	routing    sync.Mutex  // orders changes of the public routes

	busy       atomic.Int64 // HTTP/1 requests, and HTTP/2 and TCP connections
	spooled    atomic.Int64 // see spool
	maxClients int
	appIdle    time.Duration // see appIdleTimeout

	mu      sync.Mutex
	clients map[*client]bool
	copies  map[int]*listener // by port; see Routes.Copies
}

// listener is a port with its backends.
type listener struct {
	net.Listener // nil if it is closed or could not be opened
	pool         *pool
	problem      atomic.Pointer[string] // why it accepts no connections
}

// client is an accepted connection.
type client struct {
	*conn
	server *server
	pool   *pool
	origin origin
}

func newServer(address string, public net.Listener, log *slog.Logger) *server {
	files := unix.Rlimit{Cur: 1024}
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // Go has raised it to the hard limit
	return &server{
		address: address, program: programID("/proc/self/exe"), failures: newFailureLog(log), counter: &counter{began: time.Now()},
		public: &listener{Listener: public, pool: newPool()}, maxClients: max(1, (int(min(files.Cur, 1<<30))-reservedFiles)/2),
		clients: map[*client]bool{}, copies: map[int]*listener{}, appIdle: appIdleTimeout,
	}
}

// run forwards connections as requests on control say, until ctx ends or a request retires or closes the proxy.
// It then stops listening, and returns when the last request has ended.
func (s *server) run(ctx context.Context, control net.Listener) {
	closing, closeProxy := context.WithCancel(ctx)
	defer closeProxy()
	s.close = closeProxy
	s.retiring, s.retire = context.WithCancel(closing)
	unrouted := time.AfterFunc(routesTimeout, closeProxy)
	defer unrouted.Stop()
	s.silence = time.AfterFunc(agentSilence, s.routeUnattended)
	defer s.silence.Stop()
	var accepting sync.WaitGroup
	accepting.Add(1)
	begin := sync.OnceFunc(func() { // until now, connections wait in the listen queue
		unrouted.Stop()
		go func() { defer accepting.Done(); s.serve(s.public, s.public.Listener) }()
	})
	s.routed = begin
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	var answering sync.WaitGroup
	defer answering.Wait()
	defer end()
	defer control.Close()
	answering.Go(func() { s.answerAll(life, control, &answering) })

	<-s.retiring.Done()
	s.stopListening()
	begin()
	accepting.Wait()
	s.awaitClients(closing)
	s.failures.flush()
	s.counter.awaitTaken(closing)
}

// stopListening frees the ports. Closing a listener fails only if it is closed.
func (s *server) stopListening() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retire()
	_ = s.public.Close()
	for _, l := range s.copies {
		l.stop()
	}
}

func (l *listener) stop() {
	if l.Listener != nil {
		_ = l.Close()
		l.Listener = nil
	}
}

// awaitClients returns when the proxy may exit, and closes the connections that are left.
func (s *server) awaitClients(closing context.Context) {
	retiredAt, openAt := time.Now(), time.Now()
	for pause := exitPoll; s.clientCount() > 0 && time.Since(openAt) < closeTimeout; time.Sleep(pause) {
		if closing.Err() == nil {
			openAt, pause = time.Now(), min(2*pause, time.Second)
		}
		if s.busy.Load() == 0 && (closing.Err() != nil || time.Since(retiredAt) > retiredIdleTimeout) && !s.delivering() {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.clients {
		c.conn.close()
	}
}

func (s *server) clientCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.clients)
}

// serve accepts clients until ln is closed.
func (s *server) serve(l *listener, ln net.Listener) {
	for {
		accepted := s.accept(l, ln)
		if accepted == nil {
			return
		}
		c := &client{conn: newConn(accepted.(*net.TCPConn)), server: s, pool: l.pool, origin: originOf(accepted)}
		s.mu.Lock()
		s.clients[c] = true
		s.mu.Unlock()
		go func() {
			c.serve()
			c.close()
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.clients, c)
		}()
	}
}

var errClientLimit = errors.New("it has as many connections as its limit of open files allows")

// accept returns the next connection, or nil once ln is closed. At the limit, connections wait in the listen queue.
func (s *server) accept(l *listener, ln net.Listener) net.Conn {
	for {
		c, err := net.Conn(nil), errClientLimit
		if s.clientCount() < s.maxClients || s.retiring.Err() != nil {
			l.problem.Store(nil)
			c, err = ln.Accept()
		}
		if err == nil || errors.Is(err, net.ErrClosed) {
			return c
		}
		l.problem.Store(new(err.Error()))
		time.Sleep(acceptPause)
	}
}

func (c *client) serve() {
	routes := c.pool.currentRoutes()
	if routes.AcceptProxyProtocol && routes.trusts(c.origin.from.Addr()) {
		c.readUntil(time.Now().Add(headTimeout))
		if err := c.origin.readProxyHeader(c.conn); err != nil {
			if errors.Is(err, errBadProxyHeader) || errors.Is(err, io.ErrUnexpectedEOF) {
				c.server.failures.add(errBadProxyHeader)
			}
			return
		}
		c.readUntil(time.Time{})
	}
	if routes.Protocol == starling.ProxyHTTP {
		if c.serveHTTP(); !c.resets.Load() && c.unsent() > 0 {
			c.awaitDelivery(0)
		}
	} else {
		c.forwardTCP(routes.ProxyProtocol)
	}
}

// route applies new routes, and opens and closes the ports of copies.
func (s *server) route(r Routes) {
	s.routing.Lock()
	s.unattended.Store(false)
	s.public.pool.route(r)
	s.routing.Unlock()
	s.routed()
	s.mu.Lock()
	defer s.mu.Unlock()
	for port := range r.Copies {
		if s.copies[port] == nil {
			s.copies[port] = &listener{pool: newPool()}
		}
	}
	host, _, _ := net.SplitHostPort(s.address) // the public listener has that address
	for port, l := range s.copies {
		address, wanted := r.Copies[port]
		own := Routes{Protocol: r.Protocol, ProxyProtocol: r.ProxyProtocol, Trusted: r.Trusted, FailFast: true}
		if address != "" {
			own.Backends = []string{address}
		}
		switch l.pool.route(own); {
		case !wanted:
			l.stop()
			l.problem.Store(nil)
		case l.Listener == nil && s.retiring.Err() == nil:
			ln, err := listenTCP(net.JoinHostPort(host, strconv.Itoa(port)))
			if err != nil {
				l.problem.Store(new(err.Error()))
				continue
			}
			l.Listener = ln
			go s.serve(l, ln)
		}
	}
}

// routeUnattended sends clients to the processes that were restarting when the agent went silent.
func (s *server) routeUnattended() {
	s.routing.Lock()
	defer s.routing.Unlock()
	if r := *s.public.pool.currentRoutes(); len(r.Restarting) > 0 && s.retiring.Err() == nil {
		r.Backends, r.Restarting = slices.Concat(r.Backends, r.Restarting), nil
		s.unattended.Store(true)
		s.public.pool.route(r)
	}
}

func listenTCP(address string) (*net.TCPListener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false) // such listeners do not appear in the TCP socket tables of every kernel
	network := "tcp"
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().Is4() {
		network = "tcp4" // or 0.0.0.0 would include IPv6
	}
	ln, err := config.Listen(context.Background(), network, address)
	if err != nil {
		return nil, err
	}
	return ln.(*net.TCPListener), nil
}

func (s *server) pools() []*pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []*pool{s.public.pool}
	for _, l := range s.copies {
		all = append(all, l.pool)
	}
	return all
}

func (s *server) status() Status {
	st := Status{PID: os.Getpid(), Address: s.address, Program: s.program, Retired: s.retiring.Err() != nil, Unattended: s.unattended.Load(), Errors: s.failures.counts()}
	st.Hung = s.public.pool.probeSilent()
	if problem := s.public.problem.Load(); problem != nil {
		st.Problem = *problem
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for port, l := range s.copies {
		if l.Listener == nil && l.problem.Load() != nil {
			st.UnopenedCopies = append(st.UnopenedCopies, port)
		}
	}
	slices.Sort(st.UnopenedCopies)
	return st
}
