package transport

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var sweepPaths = flag.Bool("paths.sweep", false, "test striping on fast simulated paths too, which takes minutes")

const msec = time.Millisecond

// saturate sends from ends[1] to ends[0] until the test ends. The result measures Mbit/s for a while.
func saturate(t *testing.T, ends [2]*Endpoint) func(time.Duration) float64 {
	var received atomic.Int64
	var work sync.WaitGroup
	t.Cleanup(work.Wait)
	var near, far [4]*Conn
	for i := range near {
		near[i], far[i] = pair(t, ends[0], ends[1], KindBlob)
	}
	for i := range near {
		repeat := func(op func([]byte) (int, error), total *atomic.Int64) {
			for buf := make([]byte, 64<<10); ; {
				n, err := op(buf)
				if total.Add(int64(n)); err != nil {
					if t.Context().Err() == nil {
						t.Error(err)
					}
					return
				}
			}
		}
		work.Go(func() { repeat(far[i].Write, new(atomic.Int64)) })
		work.Go(func() { repeat(near[i].Read, &received) })
	}
	return func(d time.Duration) float64 {
		before := received.Load()
		time.Sleep(d)
		return float64(received.Load()-before) * 8e-6 / d.Seconds()
	}
}

func TestStripingFillsALossyPath(t *testing.T) {
	testenv.Integration(t)
	checkStripingFills(t, pathShape{40 * msec, 0.005, 30, 50 * msec})
}

func TestStripingFillsLongPaths(t *testing.T) {
	testenv.Slow(t)
	shapes := []pathShape{{300 * msec, 0.001, 40, 50 * msec}, {160 * msec, 0, 20, time.Second}}
	if *sweepPaths {
		shapes = append(shapes, []pathShape{
			{20 * msec, 0.005, 300, 50 * msec}, {49 * msec, 0.005, 300, 50 * msec}, {160 * msec, 0, 300, 50 * msec},
			{160 * msec, 0.001, 300, 50 * msec}, {300 * msec, 0.001, 300, 50 * msec},
		}...)
	}
	checkStripingFills(t, shapes...)
}

func checkStripingFills(t *testing.T, shapes ...pathShape) {
	for _, shape := range shapes {
		t.Run(shape.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ends, from := longPath(t, shape)
				measure := saturate(t, ends)
				start := measure(30 * shape.rtt)
				from[1].meanQueue()
				mbit, queue := measure(max(50*shape.rtt, 4*time.Second)), from[1].meanQueue()
				rtt, loss, connections := ends[0].BlobPath(ends[1].Addr())
				t.Logf("%.0f then %.1f Mbit/s, queue %s, %d connections, round trip %s, loss %.2f%%", start, mbit, queue, connections, rtt, 100*loss)
				if mbit < 0.85*shape.mbit || queue > 45*msec {
					t.Error("want 85% of the link and a short queue")
				}
				if rtt < shape.rtt*9/10 || loss < shape.loss/3 {
					t.Error("the reported round trip or loss is too low")
				}
			})
		})
	}
}

func TestStripingFollowsPathChanges(t *testing.T) {
	testenv.Slow(t)
	bubble.Test(t, func(t *testing.T) {
		ends, from := longPath(t, pathShape{80 * msec, 0, 30, time.Second})
		measure := saturate(t, ends)
		measure(3 * time.Second)
		for _, shape := range []pathShape{{80 * msec, 0, 12, time.Second}, {200 * msec, 0, 12, time.Second}, {200 * msec, 0, 24, time.Second}} {
			from[0].reshape(shape)
			from[1].reshape(shape)
			measure(8 * time.Second)
			from[1].meanQueue()
			if mbit, queue := measure(3*time.Second), from[1].meanQueue(); mbit < 0.85*shape.mbit || queue > 100*msec {
				t.Errorf("%s: %.1f Mbit/s with a queue of %s", shape, mbit, queue)
			}
		}
	})
}

// sendAndClose checks that data arrives intact although the sender closes at once.
func sendAndClose(t *testing.T, from, to *Conn, size int64) {
	t.Helper()
	data, err := io.ReadAll(io.LimitReader(rand.NewChaCha8([32]byte{}), size))
	if err != nil {
		t.Fatal(err)
	}
	sent := make(chan error, 1)
	go func() {
		_, err := from.Write(data)
		sent <- errors.Join(err, from.Close())
	}()
	got, err := io.ReadAll(to)
	if err := errors.Join(err, <-sent); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("received %d of %d bytes: %v", len(got), size, err)
	}
}

func TestSubflowsOpenOnDemandAndCloseWhenIdle(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		ends, _ := longPath(t, pathShape{100 * msec, 0.005, 100, 50 * msec})
		for _, size := range []int64{50_000, 3_000_001, 3_000_002} {
			near, far := pair(t, ends[0], ends[1], KindRaft)
			sendAndClose(t, near, far, size)
			if n := ends[1].Stats().Connections; (n > 1) != (size > 1<<20) {
				t.Errorf("%d connections for %d bytes", n, size)
			}
			time.Sleep(time.Minute)
			if n := ends[1].Stats().Connections; n != 1 {
				t.Errorf("%d connections when idle", n)
			}
		}
	})
}

func TestLossOfIdleSubflowsKeepsStreamsOpen(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		ends, _ := longPath(t, pathShape{100 * msec, 0, 100, 50 * msec})
		near, far := pair(t, ends[0], ends[1], KindRaft)
		from, to := pair(t, ends[0], ends[1], KindRaft)
		sendAndClose(t, from, to, 2<<20)
		time.Sleep(3 * time.Second)
		for _, l := range ends[1].openLinks() {
			if l != far.link {
				l.close(codeAbort, "test")
			}
		}
		time.Sleep(time.Second)
		sendAndClose(t, near, far, 1<<20)
	})
}

func TestUnreadStripedStreamIsBoundedAndBlocksNoOther(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		ends, _ := longPath(t, pathShape{20 * msec, 0, 300, 50 * msec})
		stuck, _ := pair(t, ends[0], ends[1], KindBlob)
		if err := stuck.SetWriteDeadline(time.Now().Add(5 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if n, err := stuck.Write(make([]byte, 20<<20)); n != 16<<20 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes that nobody reads: %v", n, err)
		}
		near, far := pair(t, ends[0], ends[1], KindBlob)
		sendAndClose(t, near, far, 1<<20)
	})
}

func TestStripedStreamsFailOnACutAndRecover(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		shape := pathShape{100 * msec, 0, 10, 50 * msec}
		ends, from := longPath(t, shape)
		time.AfterFunc(2*time.Second, func() { from[1].reshape(pathShape{loss: 1}) })
		if err := transfer(t.Context(), ends[0], ends[1], KindBlob, true, 8<<20); !errors.Is(err, starling.ErrUnavailable) {
			t.Errorf("during the cut: %v", err)
		}
		time.Sleep(30 * time.Second)
		if a, b := ends[0].Stats().Connections, ends[1].Stats().Connections; a+b != 0 {
			t.Errorf("%d and %d connections are left", a, b)
		}
		from[1].reshape(shape)
		near, far := pair(t, ends[0], ends[1], KindBlob)
		sendAndClose(t, far, near, 1<<20)
	})
}

func TestStripedConnIsANetConn(t *testing.T) {
	testenv.Integration(t)
	w := newWorld(t, "c")
	a := listenWith(t, Config{Credentials: w.credentials(t, "r", "a", starling.RoleCache), alwaysStripe: true})
	b := w.listen(t, "r", "b", starling.RoleCache)
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		near, far := pair(t, a, b, KindBlob)
		return near, far, func() { closeAll(t, near, far) }, nil
	})
}

func TestSubflowOfAnotherNodeIsRefused(t *testing.T) {
	w := newWorld(t, "c")
	a, b := w.listen(t, "r", "a", starling.RoleCache), w.listen(t, "r", "b", starling.RoleCache)
	near, _ := pair(t, a, b, KindBlob)
	for _, other := range []*Endpoint{w.listen(t, "r", "c", starling.RoleCache), w.listen(t, "r", "a", starling.RoleMachine)} {
		refused := b.Stats().Refused
		if _, err := other.dialSubflow(testContext(t), near.link); err != nil {
			t.Fatal(err)
		}
		testenv.Until(t, time.Minute, "the subflow is refused", func() bool { return b.Stats().Refused > refused })
	}
}
