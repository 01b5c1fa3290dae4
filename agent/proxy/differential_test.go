package proxy

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The differential tests play each generated script twice, directly and through the proxy, and compare what the client and
// the app saw. The direct run is the source of truth. The only differences allowed are those in PROTOCOL.md.

var (
	seedCount = flag.Int("seeds", 150, "scripts for each protocol in the differential tests")
	onlySeed  = flag.Int("seed", 0, "play only this script")
	patience  = flag.Duration("patience", 30*time.Second, "how long the differential tests wait for bytes to arrive")
)

func eachSeed(t *testing.T, play func(t *testing.T, random *rand.Rand)) {
	t.Helper()
	for seed := 1; seed <= max(testenv.Seeds(*seedCount), *onlySeed); seed++ {
		if *onlySeed == 0 || seed == *onlySeed {
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { play(t, rand.New(rand.NewPCG(uint64(seed), 0))) })
		}
	}
}

func TestSameAsDirect(t *testing.T) {
	for name, generate := range map[string]func(*rand.Rand) *script{
		"http1.0": http10Script, "http1.1": http11Script, "websocket": websocketScript, "tcp": tcpScript,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, func(t *testing.T, random *rand.Rand) {
				// Closing idle connections is a documented difference, which a pause between two steps must not bring about.
				s, p := generate(random), start(t, func(s *server) { s.appIdle = time.Hour })
				direct := s.play(t, nil)
				s.compare(t, direct, s.play(t, p))
			})
		})
	}
}

type side int

const (
	clientSide side = iota
	appSide
)

func (s side) other() side    { return 1 - s }
func (s side) String() string { return [...]string{"client", "app"}[s] }

type ending string

const (
	halfClose ending = "half-close"
	fullClose ending = "close"
	reset     ending = "reset"
)

// step is played to its end, including delivery, before the next one begins.
type step struct {
	send     [2][]byte // by each side, at the same time
	fragment int       // bytes in each write; 0: all
	stall    [2]bool   // the side does not read at first
	heads    int       // request heads that the client completes
	partial  bool      // it ends within a head, which the proxy passes on only when it is complete
	end      ending    // of ender, right after sending
	ender    side
	switches bool // the proxy gets the other release first
}

type script struct {
	protocol string
	steps    []step
	// withheld is how many bytes of an incomplete head each side never gets from the proxy.
	withheld [2]int
	// badGateway is set if the app ends before its response's head is complete.
	badGateway bool
	// answered is set if the app ends after a complete response. The proxy then closes instead of resetting.
	answered bool
}

// view is what one side has seen.
type view struct {
	data   []byte
	ending string
}

// observer drives one side and records its view. Behind the proxy, the app has several connections in turn.
type observer struct {
	mu      sync.Mutex
	changed *sync.Cond
	view
	conn    *net.TCPConn // on which the latest bytes arrived
	release int          // that conn belongs to
	stalled bool
}

func newObserver() *observer {
	o := &observer{}
	o.changed = sync.NewCond(&o.mu)
	return o
}

func (o *observer) update(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
	o.changed.Broadcast()
}

func (o *observer) await(done func() bool) bool {
	late := false
	defer time.AfterFunc(*patience, func() { o.update(func() { late = true }) }).Stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for !done() && !late {
		o.changed.Wait()
	}
	return done()
}

func (o *observer) read(conn *net.TCPConn, release int) {
	o.update(func() { o.conn, o.release, o.ending = conn, release, "" })
	for buf := make([]byte, 64<<10); ; {
		o.await(func() bool { return !o.stalled })
		n, err := conn.Read(buf)
		o.update(func() {
			if n > 0 {
				o.data, o.conn, o.release, o.ending = append(o.data, buf[:n]...), conn, release, ""
			} else if o.conn == conn {
				o.ending = describeEnding(err)
			}
		})
		if err != nil {
			return
		}
	}
}

func describeEnding(err error) string {
	switch {
	case errors.Is(err, io.EOF):
		return "end of stream"
	case errors.Is(err, syscall.ECONNRESET):
		return "reset"
	case errors.Is(err, net.ErrClosed):
		return "" // by this side itself
	}
	return err.Error()
}

// listen starts a release, and returns its address.
func listen(t *testing.T, serve func(*net.TCPConn)) string {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	var mu sync.Mutex
	var conns []net.Conn
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		ln.Close()
		for _, c := range conns {
			c.Close()
		}
	})
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, conn)
			mu.Unlock()
			go serve(conn.(*net.TCPConn))
		}
	}()
	return ln.Addr().String()
}

const forwardedLine = "X-Forwarded-For: 127.0.0.1\r\n"

// play runs the script through p, or directly if p is nil.
func (s *script) play(t *testing.T, p *running) [2]view {
	t.Helper()
	sides := [2]*observer{newObserver(), newObserver()}
	var releases [2]string
	for i := range releases {
		releases[i] = listen(t, func(conn *net.TCPConn) { sides[appSide].read(conn, i) })
	}
	address, routed, serving := releases[0], 0, 0
	if p != nil {
		p.set(Routes{Protocol: s.protocol, Backends: releases[:1]})
		address = p.address
	}
	conn := must(net.Dial("tcp", address)).(*net.TCPConn)
	defer conn.Close()
	go sides[clientSide].read(conn, 0)
	if s.protocol == starling.ProxyTCP {
		sides[appSide].await(func() bool { return sides[appSide].conn != nil })
	}
	var due [2]int
	var closed [2]bool
	for i, st := range s.steps {
		if st.switches && p != nil {
			routed = 1 - routed
			p.set(Routes{Protocol: s.protocol, Backends: releases[routed : routed+1]})
		}
		if err := st.perform(sides); err != nil {
			t.Errorf("step %d of %d, proxy %t: %v", i+1, len(s.steps), p != nil, err)
			break
		}
		due[clientSide], due[appSide] = due[clientSide]+len(st.send[appSide]), due[appSide]+len(st.send[clientSide])
		if st.heads > 0 && p != nil {
			due[appSide], serving = due[appSide]+st.heads*len(forwardedLine), routed
		}
		closed[st.ender] = closed[st.ender] || st.end == fullClose || st.end == reset
		for at, o := range sides {
			at := side(at)
			if closed[at] || p != nil && (st.partial || s.withheld[appSide] > 0 && st.end != "") {
				continue
			}
			ends := st.end != "" && st.ender != at
			if !o.await(func() bool {
				return o.ending != "" || !ends && len(o.data) >= due[at] && (at == clientSide || o.release == serving)
			}) {
				t.Errorf("step %d of %d, proxy %t: the %s still waits", i+1, len(s.steps), p != nil, at)
				return viewsOf(sides)
			}
		}
	}
	return viewsOf(sides)
}

func viewsOf(sides [2]*observer) (views [2]view) {
	for at, o := range sides {
		o.update(func() { views[at] = view{bytes.Clone(o.data), o.ending} })
	}
	return views
}

func (st *step) perform(sides [2]*observer) error {
	var errs [2]error
	var sending sync.WaitGroup
	for at, o := range sides {
		if st.stall[at] {
			o.update(func() { o.stalled = true })
			time.AfterFunc(20*time.Millisecond, func() { o.update(func() { o.stalled = false }) })
		}
		ends := st.end != "" && st.ender == side(at)
		if len(st.send[at]) == 0 && !ends {
			continue
		}
		var conn *net.TCPConn
		if !o.await(func() bool { conn = o.conn; return conn != nil }) {
			return fmt.Errorf("the %s has no connection", side(at))
		}
		sending.Go(func() {
			if errs[at] = writeFragments(conn, st.send[at], st.fragment); ends {
				errs[at] = errors.Join(errs[at], st.end.apply(conn))
			}
		})
	}
	sending.Wait()
	return errors.Join(errs[:]...)
}

func writeFragments(conn net.Conn, data []byte, size int) error {
	if err := conn.SetWriteDeadline(time.Now().Add(*patience)); err != nil {
		return err
	}
	for i := 0; len(data) > 0; i++ {
		n := len(data)
		if size > 0 && i < 200 {
			n = min(n, size)
		}
		if _, err := conn.Write(data[:n]); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

func (e ending) apply(conn *net.TCPConn) error {
	switch e {
	case halfClose:
		return conn.CloseWrite()
	case reset:
		return errors.Join(conn.SetLinger(0), conn.Close())
	}
	return conn.Close()
}

// compare applies the documented differences to the direct views, and then requires equality.
func (s *script) compare(t *testing.T, direct, proxied [2]view) {
	t.Helper()
	if s.protocol == starling.ProxyHTTP {
		proxied[appSide].data = bytes.ReplaceAll(proxied[appSide].data, []byte(forwardedLine), nil)
	}
	for at := range direct {
		direct[at].data = direct[at].data[:max(0, len(direct[at].data)-s.withheld[at])]
	}
	if last := s.steps[len(s.steps)-1]; s.withheld[appSide] > 0 || last.end == "" && direct[appSide].ending == "" {
		direct[appSide].ending = proxied[appSide].ending // between requests, the app's connection is the proxy's own
	}
	if s.answered && direct[clientSide].ending == "reset" {
		direct[clientSide].ending = "end of stream"
	}
	if s.badGateway {
		const status = "HTTP/1.1 502 "
		direct[clientSide] = view{append(direct[clientSide].data, status...), "end of stream"}
		got := &proxied[clientSide]
		got.data = got.data[:min(len(got.data), len(direct[clientSide].data))]
		direct[appSide].ending = proxied[appSide].ending
	}
	for at := range direct {
		want, got := direct[at], proxied[at]
		if want.ending != got.ending {
			t.Errorf("the %s's connection: %q directly, %q through the proxy", side(at), want.ending, got.ending)
		}
		if !bytes.Equal(want.data, got.data) {
			t.Errorf("the %s got other bytes: %s", side(at), firstDifference(want.data, got.data))
		}
	}
	if t.Failed() {
		t.Log(s)
	}
}

func firstDifference(want, got []byte) string {
	i := 0
	for i < min(len(want), len(got)) && want[i] == got[i] {
		i++
	}
	from := max(0, i-20)
	return fmt.Sprintf("from byte %d, %.80q of %d directly, %.80q of %d through the proxy", from, want[from:], len(want), got[from:], len(got))
}

func (s *script) String() string {
	var b strings.Builder
	for i, st := range s.steps {
		fmt.Fprintf(&b, "\n%d: client %.70q (%d), app %.70q (%d), switch %t", i+1, st.send[clientSide], len(st.send[clientSide]),
			st.send[appSide], len(st.send[appSide]), st.switches)
		if st.end != "" {
			fmt.Fprintf(&b, ", %s by the %s", st.end, st.ender)
		}
	}
	return b.String()
}
