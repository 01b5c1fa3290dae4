package transport

import (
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

func TestAdaptiveWindow(t *testing.T) {
	testenv.Slow(t)
	for _, c := range []struct {
		rtt                time.Duration
		mbit               float64
		adaptive           bool
		minShare, maxShare float64 // of the link's rate
		maxWindowBytes     uint64
	}{
		{200 * time.Microsecond, 200, true, 0.9, 1, 128 << 10},
		{2 * time.Millisecond, 1000, true, 0.9, 1, 1 << 20},
		{30 * time.Millisecond, 300, true, 0.9, 1, 4 << 20},
		{30 * time.Millisecond, 300, false, 0.05, 0.15, 0},
	} {
		t.Run(fmt.Sprintf("%s at %v Mbit, adaptive %t", c.rtt, c.mbit, c.adaptive), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				rate := c.mbit * 1e6 / 8
				ends := nodesApart(t, &wire{pace: rate}, c.rtt, starling.RoleMachine, Config{MaxStreamWindowBytes: 128 << 10, AdaptiveWindow: c.adaptive})
				receiver, sender := pair(t, ends[0], ends[1], KindBlob)
				const phaseBytes = 8 << 20
				var sending sync.WaitGroup
				defer sending.Wait()
				sending.Go(func() {
					if _, err := sender.Write(make([]byte, 2*phaseBytes)); err != nil {
						t.Error(err)
					}
				})
				var share float64
				for range 2 { // the first phase includes slow start
					start := time.Now()
					if _, err := io.CopyN(io.Discard, receiver, phaseBytes); err != nil {
						t.Fatal(err)
					}
					share = phaseBytes / time.Since(start).Seconds() / rate
				}
				t.Logf("%.0f Mbit/s", share*c.mbit)
				if share < c.minShare || share > c.maxShare {
					t.Errorf("used %.2f of the link, want %.2f to %.2f", share, c.minShare, c.maxShare)
				}
				if w := receiver.link.window; w != nil && w.sizeBytes.Load() > c.maxWindowBytes {
					t.Errorf("window grew to %d bytes, want at most %d", w.sizeBytes.Load(), c.maxWindowBytes)
				}
			})
		})
	}
}

func closeAtEnd(t *testing.T, c io.Closer) {
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

// nodesApart returns two nodes of one region on w.
func nodesApart(t *testing.T, w *wire, rtt time.Duration, role starling.Role, cfg Config) [2]*Endpoint {
	t.Helper()
	return nodesWithRoles(t, w, rtt, [2]starling.Role{role, role}, cfg)
}

func nodesWithRoles(t *testing.T, w *wire, rtt time.Duration, roles [2]starling.Role, cfg Config) (ends [2]*Endpoint) {
	t.Helper()
	w.free, w.order, w.chance = map[string]time.Time{}, map[string][]int{}, rand.New(rand.NewPCG(1, 2))
	w.net.Router = w
	var ports [2]simPort
	for i := range ports {
		addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7471)
		ports[i] = simPort{w.net.NewEndpoint(net.UDPAddrFromAddrPort(addr), simnet.NodeBiDiLinkSettings{
			Latency: rtt / 2, Uplink: simnet.LinkSettings{MTU: 1500}, Downlink: simnet.LinkSettings{MTU: 1500},
		}), addr}
	}
	closeAtEnd(t, &w.net)
	nodes := newWorld(t, "c")
	for i := range ends {
		own := cfg
		own.Credentials = nodes.credentials(t, "eu", fmt.Sprint("n", i), roles[i])
		err := own.setDefaults()
		if err == nil {
			ends[i], err = listen(own, ports[i])
		}
		if err != nil {
			t.Fatal(err)
		}
		closeAtEnd(t, ends[i])
	}
	return ends
}
