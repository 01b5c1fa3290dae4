package cell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The timeouts are short, so that the holder of a turn can try a dead relay and a dead server, and still renew the turn
// within turns.Handover.
const (
	turnServerTimeout = 2 * time.Second
	turnRelayTimeout  = 3 * time.Second
	turnBatchEvery    = 50 * time.Millisecond // at most
)

// turnForwarder combines concurrent requests for turns into one call of a server.
type turnForwarder struct {
	relay atomic.Int64 // the index of the relay that last answered

	mu   sync.Mutex
	next *turnBatch // that requests still join; nil: none

	sending chan struct{} // one token, which guards the fields below
	sentAt  time.Time
	shift   int // servers that have failed
}

type turnBatch struct {
	requests []rpc.TurnRequest
	done     chan struct{}
	answers  []rpc.TurnAnswer
	err      error
}

// Turn implements turns.Ask. It asks through a relay, or directly if no relay succeeds.
func (m *Member) Turn(ctx context.Context, req rpc.TurnRequest) (rpc.TurnAnswer, error) {
	req.Machine = m.conf.Node.Name
	relays, first := m.otherRelays(), int(m.turns.relay.Load())
	var failed error
	for n := range relays {
		i := (first + n) % len(relays)
		attempt, cancel := context.WithTimeout(ctx, turnRelayTimeout)
		answer, err := m.conf.Peers.Turn(attempt, relays[i], req)
		cancel()
		if err == nil {
			m.turns.relay.Store(int64(i))
			return answer, nil
		}
		failed = errors.Join(failed, fmt.Errorf("relay %s: %w", relays[i].Name, err))
	}
	answer, err := m.forwardTurn(ctx, req)
	if err != nil {
		return answer, errors.Join(failed, err)
	}
	return answer, nil
}

func (m *Member) serveTurn(r *http.Request, caller starling.Identity) (any, error) {
	var req rpc.TurnRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, starling.Invalidf("body", "not valid JSON: %v", err)
	}
	// One oversized request must not make the server refuse the whole batch.
	if err := errors.Join(starling.CheckName("app", req.App), starling.CheckName("state", string(req.State))); err != nil {
		return nil, err
	}
	req.Machine = caller.Name
	return m.forwardTurn(r.Context(), req)
}

// forwardTurn adds a request to the next batch. The first caller of a batch sends it, even if its own context ends.
func (m *Member) forwardTurn(ctx context.Context, req rpc.TurnRequest) (rpc.TurnAnswer, error) {
	if err := ctx.Err(); err != nil {
		return rpc.TurnAnswer{}, err
	}
	batch, i := m.turns.join(req)
	if batch == nil {
		return rpc.TurnAnswer{}, &starling.BusyError{What: "too many requests for turns at this relay", After: time.Second}
	}
	if i == 0 {
		m.sendTurns(context.WithoutCancel(ctx), batch)
	}
	if <-batch.done; batch.err != nil {
		return rpc.TurnAnswer{}, batch.err
	}
	return batch.answers[i], nil
}

// join returns the batch of a request and its index there, or nil if the batch is full.
func (f *turnForwarder) join(req rpc.TurnRequest) (*turnBatch, int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.next == nil {
		f.next = &turnBatch{done: make(chan struct{})}
	}
	if len(f.next.requests) == rpc.MaxTurnRequests {
		return nil, 0
	}
	f.next.requests = append(f.next.requests, req)
	return f.next, len(f.next.requests) - 1
}

func (m *Member) sendTurns(ctx context.Context, batch *turnBatch) {
	f := &m.turns
	f.sending <- struct{}{}
	defer func() { <-f.sending; close(batch.done) }()
	time.Sleep(time.Until(f.sentAt.Add(turnBatchEvery)))
	f.mu.Lock()
	f.next, f.sentAt = nil, time.Now()
	f.mu.Unlock()

	m.mu.Lock()
	addr := m.brain.server(m.brain.rank, f.shift)
	m.mu.Unlock()
	if addr == "" {
		batch.err = fmt.Errorf("no known servers: %w", starling.ErrUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, turnServerTimeout)
	defer cancel()
	answers, err := m.conf.Servers.Turns(ctx, addr, batch.requests)
	if err == nil && len(answers) != len(batch.requests) {
		err = fmt.Errorf("%d answers to %d requests", len(answers), len(batch.requests))
	}
	if batch.answers = answers; err != nil {
		f.shift++
		batch.err = rpc.Unavailable(fmt.Errorf("server %s: %w", addr, err))
	}
}
