package membership

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestPauseFollowsTheSchedulingDelay(t *testing.T) {
	var p pacer
	for _, step := range []struct{ lateness, least, most time.Duration }{
		{time.Millisecond, time.Millisecond, time.Millisecond},
		{22 * time.Millisecond, 350 * time.Millisecond, 400 * time.Millisecond},
		{time.Minute, maxPause * 9 / 10, maxPause},
		{0, time.Millisecond, time.Millisecond},
	} {
		for range 16 {
			p.observe(step.lateness)
		}
		if got := p.due(); got < step.least || got > step.most {
			t.Errorf("timers %s late: a pause of %s", step.lateness, got)
		}
	}
}

// classifier counts the large packets of a real memberlist by what the pacer takes them for.
type classifier struct {
	*socketTransport
	broadcasts, probes atomic.Int64
}

func (c *classifier) WriteTo(b []byte, addr string) (time.Time, error) {
	switch {
	case len(b) < minPacedBytes:
	case c.pacer.isBroadcast(b):
		c.broadcasts.Add(1)
	default:
		c.probes.Add(1)
	}
	return c.socketTransport.WriteTo(b, addr)
}

// flood always has gossip to send.
type flood struct{}

func (flood) NodeMeta(int) []byte             { return nil }
func (flood) NotifyMsg([]byte)                {}
func (flood) LocalState(bool) []byte          { return nil }
func (flood) MergeRemoteState([]byte, bool)   {}
func (flood) GetBroadcasts(_, _ int) [][]byte { return [][]byte{make([]byte, 350), make([]byte, 350)} }

// The pacer reads memberlist's packets, so this guards against a change of their format.
func TestPacerTellsGossipFromProbes(t *testing.T) {
	for name, gossips := range map[string]bool{"only gossip": true, "only probes that carry gossip": false} {
		t.Run(name, func(t *testing.T) {
			ring, err := memberlist.NewKeyring(nil, bytes.Repeat([]byte{1}, 32))
			if err != nil {
				t.Fatal(err)
			}
			var sent *classifier
			var addrs []string
			for i := range 2 {
				sockets, err := bind(nil, net.IPv4(127, 0, 0, 1), 0, slog.New(slog.DiscardHandler))
				if err != nil {
					t.Fatal(err)
				}
				sockets.pacer.ring, sent = ring, &classifier{socketTransport: sockets}
				conf := memberlist.DefaultLocalConfig()
				conf.Name, conf.Transport, conf.Keyring, conf.Delegate, conf.LogOutput = fmt.Sprint("n", i), sent, ring, flood{}, io.Discard
				conf.EnableCompression, conf.GossipInterval, conf.ProbeInterval = false, 0, 0
				if gossips {
					conf.GossipInterval = 10 * time.Millisecond
				} else {
					conf.ProbeInterval, conf.SuspicionMult = 50*time.Millisecond, 10_000
				}
				list, err := memberlist.Create(conf)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = list.Shutdown() })
				if _, err := list.Join(addrs); err != nil {
					t.Fatal(err)
				}
				addrs = append(addrs, list.LocalNode().Address())
			}
			testenv.Until(t, time.Minute, "ten large packets", func() bool { return sent.broadcasts.Load()+sent.probes.Load() >= 10 })
			if b, p := sent.broadcasts.Load(), sent.probes.Load(); gossips && p > 0 || !gossips && b > 0 {
				t.Errorf("%d count as gossip, %d as probes", b, p)
			}
		})
	}
}

func TestStreamsToLiveMembersGetAGrace(t *testing.T) {
	sockets, err := bind(nil, net.IPv4(127, 0, 0, 1), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	sockets.grace = time.Minute
	addr := sockets.tcp.Addr().String()
	conn, err := sockets.DialTimeout(addr, -time.Second) // an overloaded prober is past its deadline already
	if err != nil {
		t.Fatal(err)
	}
	peer := <-sockets.StreamCh()
	time.AfterFunc(20*time.Millisecond, func() { _, _ = peer.Write([]byte{1}) })
	if err := conn.SetDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Errorf("a late answer: %v", err)
	}
	if err := errors.Join(conn.Close(), peer.Close(), sockets.Shutdown()); err != nil {
		t.Fatal(err)
	}
	if _, err := sockets.DialTimeout(addr, time.Minute); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a member that is gone: %v", err)
	}
}

// However long this process stalls in one sleep, the dial has the remaining ones.
func TestStallDoesNotEndADial(t *testing.T) {
	ticks := make(chan time.Time)
	ctx, cancel := withTickTimeout(3*dialTick, func(time.Duration) <-chan time.Time { return ticks })
	defer cancel()
	for i := range 3 {
		select {
		case ticks <- time.Now().Add(time.Duration(i+1) * time.Hour):
		case <-ctx.Done():
			t.Fatalf("the timeout expired after %d of 3 ticks", i)
		}
	}
	<-ctx.Done()
}

// Probes run one at a time, so a frozen member that got a grace each time would delay the detection of other failures.
func TestFrozenMemberGetsOneGrace(t *testing.T) {
	sockets, err := bind(nil, net.IPv4(127, 0, 0, 1), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	sockets.grace = time.Hour
	dial := func(addr string) (graceConn, bool) {
		conn, err := sockets.DialTimeout(addr, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		c, ok := conn.(graceConn)
		return c, ok
	}
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	first, _ := dial(frozen.Addr().String())
	if err := first.Conn.SetDeadline(time.Now()); err != nil { // the grace has passed
		t.Fatal(err)
	}
	if _, err := first.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	if _, again := dial(frozen.Addr().String()); again {
		t.Error("the frozen member got a second grace")
	}
	if _, ok := dial(sockets.tcp.Addr().String()); !ok {
		t.Error("another member lost its grace")
	}
	if err := errors.Join(frozen.Close(), sockets.Shutdown()); err != nil {
		t.Fatal(err)
	}
}
