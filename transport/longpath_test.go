package transport

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// pathShape describes both directions of a simulated path.
type pathShape struct {
	rtt   time.Duration
	loss  float64
	mbit  float64
	queue time.Duration // drop-tail
}

func (s pathShape) String() string {
	return fmt.Sprintf("%s,%g%%,%gMbit,queue=%s", s.rtt, s.loss*100, s.mbit, s.queue)
}

type timedPacket struct {
	simnet.Packet
	due time.Time
}

// shapedDirection is one direction of a simulated path, on virtual time. It keeps packets in order.
type shapedDirection struct {
	simnet.PerfectRouter
	packets chan timedPacket

	mu        sync.Mutex
	shape     pathShape
	random    *rand.Rand
	busyUntil time.Time
	queued    time.Duration // summed over count packets
	count     int
}

func (d *shapedDirection) SendPacket(p simnet.Packet) error {
	const ipAndUDPBytes = 28
	d.mu.Lock()
	defer d.mu.Unlock()
	wait := max(time.Until(d.busyUntil), 0)
	if d.random.Float64() < d.shape.loss || wait > d.shape.queue {
		return nil
	}
	d.queued += wait
	d.count++
	d.busyUntil = time.Now().Add(wait + time.Duration(float64(len(p.Data)+ipAndUDPBytes)*8e3/d.shape.mbit))
	p.Data = bytes.Clone(p.Data)
	d.packets <- timedPacket{p, d.busyUntil.Add(d.shape.rtt / 2).Round(time.Millisecond)}
	return nil
}

func (d *shapedDirection) reshape(s pathShape) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shape = s
}

// meanQueue returns the mean queueing delay since the last call.
func (d *shapedDirection) meanQueue() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	mean := d.queued / time.Duration(max(d.count, 1))
	d.queued, d.count = 0, 0
	return mean
}

// longPath returns two endpoints and the direction in which each of them sends. Call it under synctest.
func longPath(t *testing.T, shape pathShape) (ends [2]*Endpoint, from [2]*shapedDirection) {
	t.Helper()
	nodes := newWorld(t, "c")
	var ports [2]simPort
	for i := range ports {
		from[i] = &shapedDirection{shape: shape, random: rand.New(rand.NewPCG(uint64(i), 1)), packets: make(chan timedPacket, 1<<16)}
		addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, byte(i + 1)}), 7471)
		ports[i] = simPort{simnet.NewBlockingSimConn(net.UDPAddrFromAddrPort(addr), from[i]), addr}
	}
	var wires sync.WaitGroup
	t.Cleanup(func() {
		close(from[0].packets)
		close(from[1].packets)
		wires.Wait()
	})
	for i, port := range ports {
		wires.Go(func() {
			for p := range from[i].packets {
				time.Sleep(time.Until(p.due))
				if t.Context().Err() == nil {
					ports[1-i].RecvPacket(p.Packet)
				}
			}
		})
		cfg := Config{Bind: port.addr.String(), Credentials: nodes.credentials(t, "r", fmt.Sprint("n", i), starling.RoleServer, starling.RoleCache)}
		err := cfg.setDefaults()
		if err == nil {
			ends[i], err = listen(cfg, port)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := ends[i].Close(); err != nil {
				t.Error(err)
			}
		})
	}
	return ends, from
}
