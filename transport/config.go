package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/internal/host/hostnet"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// Config says how an endpoint listens, and its bounds. Zero values mean the defaults.
type Config struct {
	Bind        string // host:port of the UDP socket; port 0 takes a free one
	Advertise   string // host or host:port that others dial; needed if Bind's host is a wildcard
	Credentials *pki.Credentials
	// AwaitCredentials lets Listen succeed with credentials that are not valid now. Connections fail until they are, or are replaced.
	AwaitCredentials bool
	Logger           *slog.Logger

	MaxConnections          int   // dialled and accepted together
	MaxStreamsPerConnection int   // that a far side may have open at a time
	AcceptQueueStreams      int   // per kind, waiting for Accept
	ReceiveBudgetBytes      int64 // unread received bytes of all connections, beyond initialConnectionWindowBytes each

	// Network opens the UDP socket in place of the operating system. The settings for reads and writes then have no effect.
	Network hostnet.Network

	// Enrolment lets machines without a certificate in; nil: nobody.
	Enrolment *Enrolment

	// TCP moves blob streams within the region to TLS over TCP, with peers that have it set as well. See tcp.go.
	TCP bool

	// DisableGRO reads packet by packet even where the kernel could merge them.
	DisableGRO bool
	// MergeWrites joins the writes of a busy connection into fewer system calls.
	MergeWrites bool
	// ReceiveCoalesce, if not 0, is the least time between two reads of the socket, unless the first
	// brought all that there was room for or the path is fast (see delay.go). Packets gather meanwhile, so that each wakes the process
	// less often, more go through each step at a time, and fewer acknowledgements are sent, as
	// network cards moderate their interrupts. It adds as much to round trips. 2 ms is a good value for
	// bulk data; 5 ms is the most.
	ReceiveCoalesce time.Duration
	// MaxStreamWindowBytes bounds what may be under way to this endpoint on one stream: 16 KiB to the
	// default of 16 MiB. A few streams with small windows fill a near link as well as large ones do, with
	// less waiting in its queues; a stream is no faster than its window per round trip.
	MaxStreamWindowBytes int
	// AdaptiveWindow makes MaxStreamWindowBytes only the initial window of a dialled blob connection, shared by its
	// streams. It then grows with the path's bandwidth-delay product, up to 16 MiB.
	AdaptiveWindow bool
	// Load lets adaptive windows grow further while CPU is the limit. It may be nil.
	Load *cpuload.Gauge

	alwaysStripe bool             // tests stripe on loopback
	idleTimeout  time.Duration    // tests shorten it
	kindTimeout  time.Duration    // tests shorten it
	now          func() time.Time // tests move it
}

// Defaults of Config.
const (
	DefaultMaxConnections          = 16384
	DefaultMaxStreamsPerConnection = 512
	DefaultAcceptQueueStreams      = 256
	DefaultReceiveBudgetBytes      = 128 << 20
)

// The bounds that nobody needs to change.
const (
	alpn            = "starling/1"
	protocolVersion = 1

	handshakeIdleTimeout = 5 * time.Second
	// machineHandshakeTimeout is how long a machine waits for the caller's side of a handshake, and the most that handshakeTimeout returns.
	machineHandshakeTimeout = 20 * time.Second
	dialTimeout             = 2 * handshakeIdleTimeout // of one attempt, all addresses of a host name
	defaultKindTimeout      = 5 * time.Second
	defaultIdleTimeout      = 6 * time.Second
	// machineIdleTimeout applies where both ends are only machines, because a connection has the shorter timeout of its
	// ends. Machines have dozens of idle connections, whose keep-alives would be most of their load, and
	// gossip and the swarm's own timeouts already detect a dead peer.
	machineIdleTimeout   = 30 * time.Second
	keepAlivesPerTimeout = 3
	unusedTimeout        = 2 * time.Minute  // a dialled connection without streams is closed
	lingerTimeout        = 10 * time.Second // a retired connection, from its last stream on: time to deliver
	sweepPeriod          = 5 * time.Second
	backoffFirst         = 50 * time.Millisecond
	backoffMost          = time.Second

	maxConnectionsPerPeer   = 128 // of one node, so that none can take all room
	maxPendingPerConnection = 64  // streams whose kind is not yet read
	maxBindTries            = 10  // for port 0
	maxWelcomeBytes         = 64
	maxAddresses            = 4    // of one host name, tried one after the other
	maxUnverified           = 2500 // handshakes within acceptTimeout; above, a client must first prove its address
	maxReceiveCoalesce      = 5 * time.Millisecond
	connectionIDBytes       = 8
	// initialPacketBytes is the least that QUIC works with, and what fits a path with IPv6's least MTU of 1,280, as
	// tunnels have it. From there each side of a connection finds out how much more the path takes.
	initialPacketBytes       = 1200
	socketBufferBytes        = 7 << 20
	minStreamWindowBytes     = 16 << 10
	initialStreamWindowBytes = 1 << 20
	// A stream window must never exceed a connection window, or one unread stream stops all others of its connection.
	maxStreamWindowBytes         = 16 << 20
	initialConnectionWindowBytes = 3 << 19
	maxConnectionWindowBytes     = 48 << 20
)

func (c *Config) setDefaults() error {
	if c.Credentials == nil {
		return errors.New("no credentials")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	for _, f := range []struct {
		name         string
		value        *int
		def, highest int
	}{
		{"MaxConnections", &c.MaxConnections, DefaultMaxConnections, 1 << 20},
		{"MaxStreamsPerConnection", &c.MaxStreamsPerConnection, DefaultMaxStreamsPerConnection, 1 << 16},
		{"AcceptQueueStreams", &c.AcceptQueueStreams, DefaultAcceptQueueStreams, 1 << 16},
	} {
		if *f.value == 0 {
			*f.value = f.def
		}
		if *f.value < 0 || *f.value > f.highest {
			return fmt.Errorf("%s is %d, want 1 to %d", f.name, *f.value, f.highest)
		}
	}
	if c.ReceiveBudgetBytes == 0 {
		c.ReceiveBudgetBytes = DefaultReceiveBudgetBytes
	}
	if c.ReceiveBudgetBytes < 0 {
		return fmt.Errorf("ReceiveBudgetBytes is %d", c.ReceiveBudgetBytes)
	}
	if c.ReceiveCoalesce < 0 || c.ReceiveCoalesce > maxReceiveCoalesce {
		return fmt.Errorf("ReceiveCoalesce is %s, want 0 to %s", c.ReceiveCoalesce, maxReceiveCoalesce)
	}
	if c.MaxStreamWindowBytes == 0 {
		c.MaxStreamWindowBytes = maxStreamWindowBytes
	}
	if c.MaxStreamWindowBytes < minStreamWindowBytes || c.MaxStreamWindowBytes > maxStreamWindowBytes {
		return fmt.Errorf("MaxStreamWindowBytes is %d, want %d to %d", c.MaxStreamWindowBytes, minStreamWindowBytes, maxStreamWindowBytes)
	}
	if err := c.Enrolment.check(); err != nil {
		return err
	}
	if c.idleTimeout == 0 {
		c.idleTimeout = idleTimeout(c.Credentials.Identity)
	}
	if c.kindTimeout == 0 {
		c.kindTimeout = defaultKindTimeout
	}
	if c.now == nil {
		c.now = time.Now
	}
	return nil
}

// idleTimeout returns the timeout of a connection with the given ends.
func idleTimeout(ends ...starling.Identity) time.Duration {
	for _, id := range ends {
		if hasAny(id, beyondMachine()) {
			return defaultIdleTimeout
		}
	}
	return machineIdleTimeout
}

// acceptTimeout returns how long a handshake that a peer began may be idle.
func (c *Config) acceptTimeout() time.Duration {
	if hasAny(c.Credentials.Identity, beyondMachine()) {
		return handshakeIdleTimeout
	}
	return machineHandshakeTimeout
}

// accepting and dialling differ in who may open streams: the dialling side opens those
// of the application, the accepting side only the welcome.
func (c *Config) accepting(b *windowBudget) *quic.Config {
	q := c.common(b)
	q.MaxIncomingStreams = int64(c.MaxStreamsPerConnection)
	q.MaxIncomingUniStreams = -1
	q.HandshakeIdleTimeout = c.acceptTimeout()
	return q
}

func (c *Config) dialling(b *windowBudget) *quic.Config {
	q := c.common(b)
	q.MaxIncomingStreams = -1
	q.MaxIncomingUniStreams = 1
	// One side's pings serve both: the other learns from them, and from their absence.
	q.KeepAlivePeriod = c.idleTimeout / keepAlivesPerTimeout // quic-go shortens it to half of the far side's timeout
	return q
}

func (c *Config) common(b *windowBudget) *quic.Config {
	return &quic.Config{
		Versions:                       []quic.Version{quic.Version1},
		HandshakeIdleTimeout:           handshakeIdleTimeout,
		MaxIdleTimeout:                 c.idleTimeout,
		InitialPacketSize:              initialPacketBytes,
		EnableDatagrams:                true,
		InitialStreamReceiveWindow:     uint64(min(initialStreamWindowBytes, c.MaxStreamWindowBytes)),
		MaxStreamReceiveWindow:         uint64(c.MaxStreamWindowBytes),
		InitialConnectionReceiveWindow: initialConnectionWindowBytes,
		MaxConnectionReceiveWindow:     maxConnectionWindowBytes,
		AllowConnectionWindowIncrease:  b.grow,
	}
}

// advertised works out the address that others dial.
func advertised(advertise string, bound netip.AddrPort) (string, error) {
	port := strconv.Itoa(int(bound.Port()))
	if advertise == "" {
		if bound.Addr().IsUnspecified() {
			return "", fmt.Errorf("bound to %s, which peers cannot dial: set the address to advertise", bound)
		}
		return netip.AddrPortFrom(bound.Addr().Unmap(), bound.Port()).String(), nil
	}
	host := advertise
	if ip, err := netip.ParseAddr(advertise); err == nil {
		host = ip.String()
	} else if h, p, err := net.SplitHostPort(advertise); err == nil {
		host = h
		if p != "" && p != "0" {
			if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 {
				return "", fmt.Errorf("advertised address %.100q: %q is not a valid port", advertise, p)
			}
			port = p
		}
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		return "", fmt.Errorf("advertised address %.100q: peers cannot dial it", advertise)
	}
	return net.JoinHostPort(host, port), nil
}
