package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// wire is a network on virtual time.
type wire struct {
	simnet.PerfectRouter
	net simnet.Simnet

	mu     sync.Mutex
	most   int           // bytes of a packet that come through; 0: any
	only   string        // the one address whose packets that bounds; empty: all
	loss   float64       // part of the packets that is lost
	pace   float64       // bytes per second; 0: any
	slow   string        // the address whose packets a slow reader takes from an unbounded queue
	each   time.Duration // for each of those packets
	chance *rand.Rand
	order  map[string][]int     // the rest of each flow's current group of packets; 0 is lost
	free   map[string]time.Time // when an address's link has sent all that it was given
}

// bound has packets of more than most bytes lost that come from an address; empty: from any.
func (w *wire) bound(most int, only string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.most, w.only = most, only
}

// loses drops one random packet in each group of 1/loss, for each connection and for small and large packets apart.
// Among the many connections of a striped stream, independent losses would occasionally outlast a timeout.
func (w *wire) loses(p simnet.Packet) bool {
	if w.loss == 0 || w.loss == 1 {
		return w.loss == 1
	}
	flow := string(p.Data[1:1+connectionIDBytes]) + fmt.Sprint(len(p.Data) > initialPacketBytes/2)
	if len(w.order[flow]) == 0 {
		w.order[flow] = w.chance.Perm(int(1 / w.loss))
	}
	lost := w.order[flow][0] == 0
	w.order[flow] = w.order[flow][1:]
	return lost
}

// SendPacket implements simnet.Router.
func (w *wire) SendPacket(p simnet.Packet) error {
	const queueFor = time.Second
	w.mu.Lock()
	defer w.mu.Unlock()
	from := p.From.String()
	if w.most > 0 && len(p.Data) > w.most && (w.only == "" || w.only == from) || w.loses(p) {
		return nil
	}
	if w.pace == 0 && from != w.slow {
		return w.PerfectRouter.SendPacket(p)
	}
	free := time.Now()
	if w.free[from].After(free) {
		free = w.free[from]
	}
	switch {
	case from == w.slow:
		free = free.Add(w.each)
	case time.Until(free) > queueFor:
		return nil
	default:
		free = free.Add(time.Duration(float64(len(p.Data)) / w.pace * float64(time.Second)))
	}
	w.free[from] = free
	time.AfterFunc(time.Until(free), func() { _ = w.PerfectRouter.SendPacket(p) }) // fails where nobody is left
	return nil
}

// simPort is an endpoint's socket on a wire.
type simPort struct {
	*simnet.SimConn
	addr netip.AddrPort
}

func (p simPort) bound() netip.AddrPort { return p.addr }
func (p simPort) count(*Stats)          {}

// onWire runs a test on virtual time with two endpoints that are 10 ms from each other.
func onWire(t *testing.T, test func(t *testing.T, w *wire, a, b *Endpoint)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		w := &wire{free: map[string]time.Time{}, order: map[string][]int{}, chance: rand.New(rand.NewPCG(1, 2))}
		w.net.Router = w
		nodes := newWorld(t, "c")
		var ends [2]*Endpoint
		var ports [2]simPort
		for i := range ends {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7471)
			ports[i] = simPort{w.net.NewEndpoint(net.UDPAddrFromAddrPort(addr), simnet.NodeBiDiLinkSettings{
				Latency: 5 * time.Millisecond, Uplink: simnet.LinkSettings{MTU: 1500}, Downlink: simnet.LinkSettings{MTU: 1500},
			}), addr}
		}
		for i, p := range ports {
			cfg := Config{Bind: p.addr.String(), Credentials: nodes.credentials(t, "r", fmt.Sprint("n", i), starling.RoleServer, starling.RoleMachine), Logger: testLogger(t)}
			err := cfg.setDefaults()
			if err == nil {
				ends[i], err = listen(cfg, p)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		defer func() {
			if err := errors.Join(ends[0].Close(), ends[1].Close(), w.net.Close()); err != nil {
				t.Error(err)
			}
		}()
		test(t, w, ends[0], ends[1])
	})
}

// transfer opens a stream from a to b and sends size bytes over it, in the one direction or the other.
func transfer(ctx context.Context, a, b *Endpoint, k Kind, acceptorSends bool, size int) error {
	near, err := a.Dial(ctx, b.Addr(), k)
	if err != nil {
		return err
	}
	defer near.Close()
	far, err := b.Accept(ctx, k)
	if err != nil {
		return err
	}
	defer far.Close()
	from, to := near, far
	if acceptorSends {
		from, to = far, near
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer from.Close()
	sending.Go(func() { _, _ = from.Write(make([]byte, size)) }) // the reader tells
	_, err = io.ReadFull(to, make([]byte, size))
	return err
}

// A path that lets nothing large through any more is given up and dialled anew, whoever sends, whichever
// direction it is, and whenever it begins.
func TestBlackHole(t *testing.T) {
	testenv.Integration(t)
	checkBlackHole(t, 2)
}

func TestBlackHoleAtManyInstants(t *testing.T) {
	testenv.Slow(t)
	checkBlackHole(t, 12)
}

func checkBlackHole(t *testing.T, starts int) {
	const foundWithin = 25 * time.Second
	for _, k := range []Kind{KindRaft, KindControl, KindBlob, KindSwarm} {
		for _, acceptorSends := range []bool{false, true} {
			for _, bothWays := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/acceptor=%t/both=%t", k, acceptorSends, bothWays), func(t *testing.T) {
					onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
						for after := range starts {
							for range 1 + 10*after { // the connection is in use
								if err := transfer(t.Context(), a, b, k, acceptorSends, 2000); err != nil {
									t.Fatal(err)
								}
								time.Sleep(73 * time.Millisecond)
							}
							sender := a.Addr()
							if acceptorSends {
								sender = b.Addr()
							}
							if bothWays {
								sender = ""
							}
							w.bound(1100, sender)
							began := time.Now()
							err := transfer(t.Context(), a, b, k, acceptorSends, 100_000)
							if took := time.Since(began); !errors.Is(err, starling.ErrUnavailable) || took > foundWithin {
								t.Errorf("after %s: %v", took, err)
							}
							w.bound(0, "")
							time.Sleep(backoffMost)
							if err := transfer(t.Context(), a, b, k, acceptorSends, 100_000); err != nil {
								t.Fatalf("dialled anew: %v", err)
							}
						}
						if a.Stats().LostPaths+b.Stats().LostPaths == 0 {
							t.Error("the paths were not found out")
						}
					})
				})
			}
		}
	}
}

// Connections that are idle, whose reader has stopped, or whose path is slow or lossy stay.
func TestPathsThatAreNoBlackHoles(t *testing.T) {
	testenv.Integration(t)
	for name, tc := range map[string]struct {
		pace float64
		loss float64
	}{"good": {}, "64 kbit/s": {pace: 8000}, "a fifth lost": {loss: 0.2}, "slow and lossy": {pace: 16000, loss: 0.1}} {
		t.Run(name, func(t *testing.T) {
			onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
				near, err := a.Dial(t.Context(), b.Addr(), KindControl)
				if err != nil {
					t.Fatal(err)
				}
				defer near.Close()
				far, err := b.Accept(t.Context(), KindControl)
				if err != nil {
					t.Fatal(err)
				}
				defer far.Close()
				w.mu.Lock()
				w.pace, w.loss = tc.pace, tc.loss
				w.mu.Unlock()
				var sending sync.WaitGroup
				const size = 3 << 20 // more than a window
				sending.Go(func() {
					if _, err := near.Write(make([]byte, size)); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(5 * time.Minute) // nobody reads
				if _, err := io.ReadFull(far, make([]byte, size)); err != nil {
					t.Fatal(err)
				}
				sending.Wait()
				time.Sleep(5 * time.Minute) // nobody writes
				if a.Stats().LostPaths+b.Stats().LostPaths > 0 || a.Stats().Connections != 1 {
					t.Errorf("%+v", a.Stats())
				}
			})
		})
	}
}

// An overloaded peer may acknowledge a question long before it gets to answer it.
func TestLateAnswersAreNoBlackHole(t *testing.T) {
	onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
		if err := transfer(t.Context(), a, b, KindControl, false, 100_000); err != nil {
			t.Fatal(err)
		}
		// Answers go to the endpoint's own record of the connection, so this one gets none.
		l := &link{quic: a.dialledLink(b.Addr(), laneSmall).quic, self: a.Credentials().Identity}
		for i := range 3 * pathUnanswered {
			w.mu.Lock()
			w.pace = float64(50_000 + 1000*i) // round trips vary, as on a real path
			w.mu.Unlock()
			if l.pathLost(time.Now()) {
				t.Fatal("a connection that has lost no packet is given up")
			}
			time.Sleep(pathTick)
		}
		if l.path.waiting <= pathUnanswered {
			t.Errorf("only %d questions were asked", l.path.waiting)
		}
	})
}

// An overloaded peer keeps sending while it works through a long receive queue, so that it acknowledges nothing new.
func TestReceiveBacklogIsNoBlackHole(t *testing.T) {
	onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
		near, far := pair(t, a, b, KindControl)
		time.Sleep(55 * time.Minute) // keep-alives add up to more than a congestion window
		w.mu.Lock()
		w.slow, w.each = a.Addr(), 2*time.Second
		w.mu.Unlock()
		const backlog = 15 // acknowledgements, which are ahead of the request
		for range backlog {
			if _, err := far.Write([]byte{1}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		request, began := make([]byte, 2000), time.Now()
		if _, err := near.Write(request); err != nil {
			t.Fatal(err)
		}
		_, err := io.ReadFull(far, request)
		if took := time.Since(began); err != nil || took < 2*(defaultIdleTimeout+pathAckGrace) || a.Stats().LostPaths+b.Stats().LostPaths > 0 {
			t.Errorf("after %s: %v; %d and %d paths were given up", took, err, a.Stats().LostPaths, b.Stats().LostPaths)
		}
	})
}

func TestSmallPacketsCauseNoProbes(t *testing.T) {
	onWire(t, func(t *testing.T, w *wire, a, b *Endpoint) {
		sendSmall := func() {
			for range 60 {
				if err := transfer(t.Context(), a, b, KindControl, false, 300); err != nil {
					t.Fatal(err)
				}
				time.Sleep(pathTick)
			}
		}
		sendSmall() // completes MTU discovery
		w.bound(initialPacketBytes, "")
		sendSmall()
		if a.Stats().LostPaths+b.Stats().LostPaths > 0 {
			t.Fatal("large packets were sent")
		}
		// A single large packet still reveals the black hole.
		began := time.Now()
		if err := transfer(t.Context(), a, b, KindControl, true, 1300); !errors.Is(err, starling.ErrUnavailable) || time.Since(began) > 25*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
