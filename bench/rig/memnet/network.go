// Package memnet is an in-memory network for virtual time (testing/synctest): hosts on one switch, each with an
// uplink and a downlink of the same rate. A link has a FIFO queue that drops packets when it is full.
//
// Packets are delivered in batches, once per Tick. That needs one timer for the whole network, where quic-go's simnet has
// goroutines and timers for each link. packet.go has UDP, and stream.go TCP.
package memnet

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// Tick is the resolution of delivery times.
	Tick = time.Millisecond
	// MaxLatency bounds Config.Latency.
	MaxLatency = 500 * time.Millisecond

	maxQueueDelay = 60 * time.Millisecond // as in package lab
	wheelTicks    = 1024                  // more than a packet can wait
)

// Config describes the links.
type Config struct {
	BitsPerSecond int64         // at least 1 Mbit/s
	Latency       time.Duration // one way
	Loss          float64       // probability for each UDP packet
	Seed          uint64
}

// Network is a switch with hosts. It is safe for concurrent use.
type Network struct {
	conf  Config
	epoch time.Time

	mu      sync.Mutex
	rng     *rand.Rand
	hosts   map[netip.Addr]*Host // those that are on
	wheel   [wheelTicks][]*packet
	pending int   // packets in wheel
	ticking bool  // a call of advance is scheduled
	tick    int64 // the last one that advance has handled
}

// New returns a network without hosts.
func New(conf Config) *Network {
	return &Network{conf: conf, epoch: time.Now(), rng: rand.New(rand.NewPCG(conf.Seed, 0)), hosts: map[netip.Addr]*Host{}}
}

// Host is one boot of a computer. It implements hostnet.Network.
type Host struct {
	network *Network
	ip      netip.Addr

	// Guarded by network.mu.
	off       bool
	side      int
	onlyPort  uint16
	up, down  link
	sockets   map[uint16]*packetConn
	lastPort  uint16 // that ListenUDP has chosen
	listeners map[uint16]*listener
	traffic   Traffic
}

// Traffic counts a host's bytes, including Ethernet, IP, UDP and TCP headers.
type Traffic struct {
	UDPOut, UDPIn, TCPOut, TCPIn int64
	Dropped                      int64 // packets, at the host's full queues
}

// Boot adds a host. An earlier one with the same address is turned off.
func (n *Network) Boot(ip netip.Addr) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.hosts[ip]; old != nil {
		old.off = true
	}
	h := &Host{network: n, ip: ip, sockets: map[uint16]*packetConn{}, listeners: map[uint16]*listener{}}
	n.hosts[ip] = h
	return h
}

// PowerOff disconnects the host permanently. Its peers get no error.
func (h *Host) PowerOff() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.off = true
}

// SetSide partitions the network: hosts reach only those on the same side, which is 0 at first.
func (h *Host) SetSide(side int) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.side = side
}

// Impairment is a defect of a host's connection. The zero value has none.
type Impairment struct {
	Slowdown int    // divides the rate of both links
	OnlyPort uint16 // UDP passes only from and to this port of the host
}

// Impair replaces the host's impairment.
func (h *Host) Impair(i Impairment) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.onlyPort, h.up.slowdown, h.down.slowdown = i.OnlyPort, i.Slowdown, i.Slowdown
}

func (h *Host) passes(port uint16) bool { return h.onlyPort == 0 || h.onlyPort == port }

// Traffic returns the host's counters.
func (h *Host) Traffic() Traffic {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return h.traffic
}

func (h *Host) reaches(other *Host) bool {
	return other != nil && !h.off && !other.off && h.side == other.side
}

// link is one direction of a host's connection to the switch. Times count from the network's epoch.
type link struct {
	busyUntil time.Duration
	slowdown  int
}

func (l *link) full(at time.Duration) bool { return l.busyUntil-at > maxQueueDelay }

// transmit queues bytes on a link, and returns when the last has been sent.
func (n *Network) transmit(l *link, at time.Duration, bytes int) time.Duration {
	l.busyUntil = max(l.busyUntil, at) + time.Duration(bytes*max(1, l.slowdown))*8*time.Second/time.Duration(n.conf.BitsPerSecond)
	return l.busyUntil
}

func (n *Network) now() time.Duration { return time.Since(n.epoch) }

// schedule has advance handle a packet at the first tick from its due time on.
func (n *Network) schedule(p *packet) {
	if !n.ticking {
		now := n.now()
		n.ticking, n.tick = true, int64(now/Tick)
		time.AfterFunc(Tick-now%Tick, n.advance)
	}
	slot := &n.wheel[max(n.tick+1, int64((p.due+Tick-1)/Tick))%wheelTicks]
	*slot = append(*slot, p)
	n.pending++
}

func (n *Network) advance() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick++
	due := n.wheel[n.tick%wheelTicks]
	n.wheel[n.tick%wheelTicks] = nil
	n.pending -= len(due)
	slices.SortStableFunc(due, func(a, b *packet) int { return cmp.Compare(a.due, b.due) })
	for _, p := range due {
		n.forward(p, time.Duration(n.tick)*Tick)
	}
	if n.ticking = n.pending > 0; n.ticking {
		time.AfterFunc(Tick, n.advance)
	}
}
