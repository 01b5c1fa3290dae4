package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// Real endpoints on hosts of their own send to each other while the MTU of a link between them shrinks, of which
// nobody tells them. What is sent goes on within 30 s.
func TestTransferOverAShrinkingPath(t *testing.T) {
	testenv.Slow(t)
	if err := lab.Possible(); err != nil {
		t.Skip(err)
	}
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), helper+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// flow is data that is sent for as long as ctx lasts, over one stream after the other.
type flow struct {
	kind          Kind
	acceptorSends bool

	mu     sync.Mutex
	heard  time.Time     // when something came last
	pause  time.Duration // the longest without anything
	failed []error
}

func (f *flow) run(ctx context.Context, a, b *Endpoint) {
	for ctx.Err() == nil {
		if err := f.stream(ctx, a, b); err != nil && ctx.Err() == nil {
			f.mu.Lock()
			f.failed = append(f.failed, err)
			f.mu.Unlock()
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (f *flow) stream(ctx context.Context, a, b *Endpoint) error {
	near, err := a.Dial(ctx, b.Addr(), f.kind)
	if err != nil {
		return err
	}
	defer near.Close()
	far, err := b.Accept(ctx, f.kind)
	if err != nil {
		return err
	}
	defer far.Close()
	defer context.AfterFunc(ctx, func() { near.Close(); far.Close() })()
	from, to := near, far
	if f.acceptorSends {
		from, to = far, near
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer from.Close()
	sending.Go(func() {
		for block := make([]byte, 64<<10); ; {
			if _, err := from.Write(block); err != nil {
				return // the reader tells
			}
		}
	})
	for block := make([]byte, 64<<10); ; {
		if _, err := to.Read(block); err != nil {
			return err
		}
		f.mu.Lock()
		now := time.Now()
		if !f.heard.IsZero() {
			f.pause = max(f.pause, now.Sub(f.heard))
		}
		f.heard = now
		f.mu.Unlock()
	}
}

// shrinkingPath is the test, inside a lab.
func shrinkingPath() error {
	l, err := lab.Up(2)
	if err != nil {
		return err
	}
	ca, err := pki.NewCA("c", time.Now())
	if err != nil {
		return err
	}
	var ends [2]*Endpoint
	for i, h := range l.Hosts() {
		if err := l.Shape(h, 20); err != nil {
			return err
		}
		cert, key, err := ca.Issue(pki.Request{Name: h.Name, Region: "r", Roles: []starling.Role{starling.RoleServer, starling.RoleMachine}, TTL: time.Hour}, time.Now())
		if err != nil {
			return err
		}
		creds, err := pki.Load(ca.CertPEM(), cert, key)
		if err != nil {
			return err
		}
		err = h.Do(func() (err error) {
			ends[i], err = Listen(Config{Bind: net.JoinHostPort(h.IP, "7471"), Credentials: creds, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
			return err
		})
		if err != nil {
			return err
		}
		defer ends[i].Close()
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	flows := []*flow{{kind: KindBlob, acceptorSends: true}, {kind: KindControl}}
	var running sync.WaitGroup
	for _, f := range flows {
		running.Go(func() { f.run(ctx, ends[0], ends[1]) })
	}
	time.Sleep(3 * time.Second)
	before := packetBytes(ends[:])
	if err := l.Narrow(l.Hosts()[1], 1280); err != nil {
		return err
	}
	const within = 30 * time.Second
	narrowed := time.Now()
	var errs []error
	for _, f := range flows {
		again := func() bool { // something came well after the last that was under way
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.heard.Sub(narrowed) > time.Second
		}
		for !again() && time.Since(narrowed) < within {
			time.Sleep(10 * time.Millisecond)
		}
		if !again() {
			errs = append(errs, fmt.Errorf("%s: nothing came for %s", f.kind, within))
		}
	}
	time.Sleep(2 * time.Second)
	fmt.Printf("bytes of the largest packets: %v before, %v after\n", before, packetBytes(ends[:]))
	cancel()
	running.Wait()
	for _, f := range flows {
		fmt.Printf("%s: a pause of %s; %v\n", f.kind, f.pause.Round(time.Millisecond), f.failed)
	}
	return errors.Join(errs...)
}

// packetBytes returns the mean size of packets on the connection on which each endpoint sends the most at a time.
func packetBytes(ends []*Endpoint) []uint64 {
	var out []uint64
	for _, e := range ends {
		largest := uint64(0)
		e.mu.Lock()
		for l := range e.links {
			s := l.quic.ConnectionStats()
			largest = max(largest, s.BytesSent/max(1, s.PacketsSent))
		}
		e.mu.Unlock()
		out = append(out, largest)
	}
	return out
}
