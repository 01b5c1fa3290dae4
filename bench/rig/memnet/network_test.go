package memnet

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func boot(n *Network, i byte) *Host { return n.Boot(netip.AddrFrom4([4]byte{10, 0, 0, i})) }

// At 8 Mbit/s, a packet of 1,000 bytes takes a millisecond on each link.
func TestPacketsFollowRateLatencyAndLoss(t *testing.T) {
	for name, c := range map[string]struct {
		senders, side int
		loss          float64
		least, most   int
		impairment    Impairment
	}{
		"at the link's rate":  {1, 0, 0, 1000, 1000, Impairment{}},
		"two senders":         {2, 0, 0, 1058, 1062, Impairment{}}, // a second and the queue
		"loss":                {1, 0, 0.1, 870, 930, Impairment{}},
		"partition":           {1, 1, 0, 0, 0, Impairment{}},
		"a tenth of the rate": {1, 0, 0, 105, 108, Impairment{Slowdown: 10}},
		"the open port":       {1, 0, 0, 1000, 1000, Impairment{OnlyPort: 1}},
		"another port":        {1, 0, 0, 0, 0, Impairment{OnlyPort: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n, began := New(Config{BitsPerSecond: 8e6, Latency: 10 * time.Millisecond, Loss: c.loss}), time.Now()
				receiver := boot(n, 100)
				receiver.SetSide(c.side)
				receiver.Impair(c.impairment)
				in := must(receiver.ListenUDP("10.0.0.100:1"))
				for i := range c.senders {
					out := must(boot(n, byte(i)).ListenUDP("0.0.0.0:1"))
					go func() {
						for range 1000 {
							must(out.WriteTo(make([]byte, 1000-udpHeaderBytes), in.LocalAddr()))
							time.Sleep(time.Millisecond)
						}
					}()
				}
				time.AfterFunc(2*time.Second, func() { must(0, in.Close()) })
				count := 0
				for ; ; count++ {
					if _, _, err := in.ReadFrom(nil); err != nil {
						break
					}
					if want := time.Duration(11+(count+1)*max(1, c.impairment.Slowdown)) * time.Millisecond; c.loss == 0 && time.Since(began) != want {
						t.Errorf("packet %d arrived after %s, want %s", count, time.Since(began), want)
					}
				}
				if counted := receiver.Traffic().UDPIn; count < c.least || count > c.most || counted != int64(1000*count) {
					t.Errorf("%d packets and %d bytes arrived", count, counted)
				}
			})
		})
	}
}

func TestStreamsSurviveAPartition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n, began := New(Config{BitsPerSecond: 8e6, Latency: time.Millisecond}), time.Now()
		a, b := boot(n, 1), boot(n, 2)
		if _, err := a.DialTCP(t.Context(), "10.0.0.2:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a closed port: %v", err)
		}
		l := must(b.ListenTCP("10.0.0.2:1"))
		out, in := must(a.DialTCP(t.Context(), "10.0.0.2:1")), must(l.Accept())
		sent := bytes.Repeat([]byte("0123456789"), 100_000)
		go func() { must(must(out.Write(sent)), out.Close()) }()
		time.AfterFunc(500*time.Millisecond, func() { b.SetSide(1) })
		time.AfterFunc(3400*time.Millisecond, func() { b.SetSide(0) })
		if got, took := must(io.ReadAll(in)), time.Since(began); !bytes.Equal(got, sent) || took.Round(time.Second/2) != 4*time.Second {
			t.Errorf("%d bytes arrived in %s", len(got), took)
		}
		time.Sleep(time.Second)
	})
}
