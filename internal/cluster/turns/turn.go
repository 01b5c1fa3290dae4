package turns

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// Ask delivers a request to the region's leader, in the name of this machine. It must have a timeout.
type Ask func(context.Context, rpc.TurnRequest) (rpc.TurnAnswer, error)

// Turn is one machine's claim on an app's semaphore. Its methods are safe for concurrent use.
type Turn struct {
	app      string
	id       uint64
	ask      Ask
	log      *slog.Logger
	failures int // consecutive; Run owns it

	held, ended       chan struct{}
	holdOnce, endOnce sync.Once
}

// New returns a turn that is wanted. Nothing is sent before Run.
func New(app string, ask Ask, log *slog.Logger) *Turn {
	return &Turn{app: app, id: rand.Uint64(), ask: ask, log: log, held: make(chan struct{}), ended: make(chan struct{})}
}

// Held is closed when the turn is granted or taken.
func (t *Turn) Held() <-chan struct{} { return t.held }

// IsHeld reports whether Held is closed.
func (t *Turn) IsHeld() bool { return broadcast.Closed(t.held) }

// Take holds the turn without waiting for a grant. It still counts against the limit of the other machines.
func (t *Turn) Take() { t.holdOnce.Do(func() { close(t.held) }) }

// End returns the turn, or stops asking for it.
func (t *Turn) End() { t.endOnce.Do(func() { close(t.ended) }) }

// Run asks for the turn, renews it, and returns it after End. If ctx ends first, the turn stays with the leader until it
// expires, because the app may still be stopped.
func (t *Turn) Run(ctx context.Context) {
	for ctx.Err() == nil && !broadcast.Closed(t.ended) {
		state, pause, taken := rpc.TurnHeld, renewEvery, (<-chan struct{})(nil)
		if !t.IsHeld() {
			state = rpc.TurnWanted
		}
		switch answer, ok := t.send(ctx, state); {
		case state == rpc.TurnHeld:
		case !ok:
			pause, taken = time.Duration(t.failures)*time.Second, t.held
		case answer.Granted:
			t.Take()
		default:
			pause, taken = time.Duration(answer.RetryMS)*time.Millisecond, t.held
		}
		pause = min(max(pause, minRetry), maxRetry)
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-taken:
		case <-t.ended:
		case <-ctx.Done():
		}
	}
	for attempt := 0; attempt < maxReturnAttempts && ctx.Err() == nil; attempt++ {
		if _, ok := t.send(ctx, rpc.TurnDone); ok || retry.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// send logs the first of consecutive failures.
func (t *Turn) send(ctx context.Context, state rpc.TurnState) (rpc.TurnAnswer, bool) {
	answer, err := t.ask(ctx, rpc.TurnRequest{App: t.app, ID: t.id, State: state})
	if err == nil {
		t.failures = 0
		return answer, true
	}
	if t.failures++; t.failures == 1 && ctx.Err() == nil {
		t.log.Warn("cannot reach the leader about max_unavailable; retrying", "turn", state, "error", err)
	}
	return rpc.TurnAnswer{}, false
}
