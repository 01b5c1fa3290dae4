package blobcache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Silence is counted in ticks, so that a pause of this process is not attributed to its peers.
const (
	silenceTick  = 200 * time.Millisecond
	pingTicks    = 3 // then a ping distinguishes a peer that has queued the request from one that is frozen
	silentTicks  = 6
	avoidPeerFor = 15 * time.Second
	maxIdlePeers = 64 // records kept of peers that are neither in use nor avoided
)

// ErrUnresponsive reports that a request was given up in favour of another peer. It wraps ErrUnavailable.
var ErrUnresponsive = fmt.Errorf("%w: the peer does not answer in time", starling.ErrUnavailable)

// peerState orders peers from best to worst.
type peerState int

const (
	peerPrompt peerState = iota
	peerSlow             // it was silent recently, and has answered since
	peerSilent
)

// choice is the context value that lets requests give up on a peer.
type choice struct {
	groups    [][]string
	tolerated peerState
	skipped   atomic.Bool
}

type choiceKey struct{}

// Among returns a context in which a Client's request fails with ErrUnresponsive if its peer is slow or silent, and
// another address of the same group is in a better state. The best peer of a group is never given up.
func Among(ctx context.Context, groups ...[]string) context.Context {
	if outer, ok := ctx.Value(choiceKey{}).(*choice); ok {
		groups = slices.Concat(outer.groups, groups)
	}
	return context.WithValue(ctx, choiceKey{}, &choice{groups: groups})
}

// AmongSlow is Among for a caller that may need a slow peer. It skips only silent ones.
func AmongSlow(ctx context.Context, groups ...[]string) context.Context {
	return context.WithValue(ctx, choiceKey{}, &choice{groups: groups, tolerated: peerSlow})
}

// PreferResponsive calls try with a context as from Among. If that fails after skipping a peer, which may have the
// only copy, it calls try again with AmongSlow.
func PreferResponsive(ctx context.Context, try func(context.Context) error, groups ...[]string) error {
	first := &choice{groups: groups}
	err := try(context.WithValue(ctx, choiceKey{}, first))
	if err == nil || !first.skipped.Load() || ctx.Err() != nil {
		return err
	}
	return try(AmongSlow(ctx, groups...))
}

// groupOf returns the first group that contains addr, or nil.
func (c *choice) groupOf(addr string) []string {
	for _, group := range c.groups {
		if slices.Contains(group, addr) {
			return group
		}
	}
	return nil
}

// peerHealth remembers which peers have stopped answering.
type peerHealth struct {
	mu    sync.Mutex
	peers map[string]*peerRecord // by address
}

type peerRecord struct {
	reads   atomic.Uint64 // that returned data, on any stream
	pinging atomic.Bool
	users   atomic.Int32

	// Guarded by peerHealth.mu.
	avoidUntil     time.Time
	readsAtSilence uint64
}

func (p *peerRecord) state() peerState {
	switch {
	case p == nil || !time.Now().Before(p.avoidUntil):
		return peerPrompt
	case p.reads.Load() != p.readsAtSilence:
		return peerSlow
	}
	return peerSilent
}

// acquire returns the record of a peer, which the caller must release.
func (h *peerHealth) acquire(addr string) *peerRecord {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.peers[addr] == nil {
		if len(h.peers) >= maxIdlePeers {
			maps.DeleteFunc(h.peers, func(_ string, p *peerRecord) bool { return p.users.Load() == 0 && p.state() == peerPrompt })
		}
		h.peers[addr] = new(peerRecord)
	}
	h.peers[addr].users.Add(1)
	return h.peers[addr]
}

func (p *peerRecord) release() { p.users.Add(-1) }

func (h *peerHealth) markSilent(addr string) {
	p := h.acquire(addr)
	defer p.release()
	h.mu.Lock()
	defer h.mu.Unlock()
	p.avoidUntil, p.readsAtSilence = time.Now().Add(avoidPeerFor), p.reads.Load()
}

func (h *peerHealth) state(addr string) peerState {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.peers[addr].state()
}

// observedStream records the signs of life on a stream.
type observedStream struct {
	io.ReadWriter
	peer *peerRecord
}

// Read implements io.Reader.
func (c observedStream) Read(b []byte) (int, error) {
	n, err := c.ReadWriter.Read(b)
	if n > 0 {
		c.peer.reads.Add(1)
	}
	return n, err
}

// whileResponsive runs a request to addr, and cancels it as Among describes.
func (c *Client) whileResponsive(ctx context.Context, addr string, send func(context.Context) error) error {
	ch, ok := ctx.Value(choiceKey{}).(*choice)
	if !ok || len(ch.groupOf(addr)) < 2 {
		return send(ctx)
	}
	if !c.skips(ch, addr) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		watch := time.AfterFunc(silenceTick, func() { cancel(c.awaitSilence(ctx, ch, addr)) })
		defer watch.Stop()
		if err := send(ctx); err == nil || !errors.Is(context.Cause(ctx), ErrUnresponsive) {
			return err
		}
	}
	ch.skipped.Store(true)
	return ErrUnresponsive
}

// skips reports whether addr has a better alternative. It pings a silent peer, to notice its recovery.
func (c *Client) skips(ch *choice, addr string) bool {
	state := c.health.state(addr)
	if state == peerSilent {
		c.ping(addr)
	}
	return state > ch.tolerated && slices.ContainsFunc(ch.groupOf(addr), func(other string) bool { return c.health.state(other) < state })
}

// awaitSilence starts at a request's first tick, and returns when the request has ended or should be given up.
func (c *Client) awaitSilence(ctx context.Context, ch *choice, addr string) error {
	p := c.health.acquire(addr)
	defer p.release()
	limit := silentTicks
	if ch.tolerated == peerSlow && c.health.state(addr) == peerSlow {
		limit = int(avoidPeerFor / silenceTick)
	}
	for quiet, seen := 1, p.reads.Load(); ; {
		if retry.Sleep(ctx, silenceTick) != nil {
			return ctx.Err()
		}
		quiet++
		switch reads := p.reads.Load(); {
		case reads != seen:
			quiet, seen = 0, reads
		case quiet >= limit:
			if c.health.markSilent(addr); c.skips(ch, addr) {
				return ErrUnresponsive
			}
		case quiet >= pingTicks:
			c.ping(addr)
		}
	}
}

// ping sends, in the background, a request that peers of all releases answer from memory. It takes no request slot.
func (c *Client) ping(addr string) {
	p := c.health.acquire(addr)
	if p.pinging.Swap(true) {
		p.release()
		return
	}
	go func() {
		defer p.release()
		defer p.pinging.Store(false)
		ctx, cancel := context.WithTimeout(c.open, avoidPeerFor)
		defer cancel()
		absent := starling.Digest{1}
		_ = c.send(ctx, addr, exchangeTimeout, c.single(request{op: opHas, arg: 1, artifact: absent}, absent[:], nil)) // only observedStream needs the answer
	}()
}
