package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/retry"
)

// keeper keeps a release running: as a child of the agent (service), or by a unit of the
// machine's systemd (unitService). It begins on trial, or is kept from the start.
type keeper interface {
	awaitTrial(ctx context.Context) error // nil: it does well
	keep() error                          // ends the trial well; an error: it has ended ill meanwhile
	awaitUp(ctx context.Context) error    // of one that is kept
	status() (condition, string)          // and what there is to say: if it is not up, why
	stop()                                // the release is to end
	leave()                               // the agent ends, and with it a child
}

// condition is how a release that is kept does.
type condition int

// The conditions.
const (
	down  condition = iota // for now
	up                     // well
	ended                  // it was given up
)

// board holds a release's condition for those who ask and those who wait.
type board struct {
	changed func() // called at each change, by whom sets it
	crashed func() // called at each fall; nil: nobody counts

	mu     sync.Mutex
	now    condition
	reason string
	news   chan struct{} // room for one
	falls  falls
	bug    sync.Once // logs the first fault
}

func newBoard(changed func()) *board { return &board{changed: changed, news: make(chan struct{}, 1)} }

// status tells how a kept release does and what there is to say of it.
func (b *board) status() (condition, string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now, b.reason
}

func (b *board) set(c condition, reason string) {
	b.mu.Lock()
	same := b.now == c && b.reason == reason
	b.now, b.reason = c, reason
	b.mu.Unlock()
	if same {
		return
	}
	select {
	case b.news <- struct{}{}:
	default:
	}
	b.changed()
}

// await waits until a release that is kept does well, at most for a limit.
func (b *board) await(ctx context.Context, limit time.Duration) error {
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		now, reason := b.status()
		switch now {
		case up:
			return nil
		case ended:
			return fmt.Errorf("%w: %s", proc.ErrExited, reason)
		}
		select {
		case <-b.news:
		case <-t.C:
			return fmt.Errorf("not well within %s: %s", limit, reason)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pulse is how a driver finds out how a kept release does.
type pulse interface {
	comesUp(ctx context.Context) error // nil as soon as it does well, or the reason why it does not come to that
	beats(ctx context.Context) error   // nil while it goes on doing well
	pause() time.Duration              // between two looks at one that does well
	remark() string                    // what is to be known though it does well
}

// errGivenUp says that a release will not be started again by itself.
var errGivenUp = errors.New("given up")

// tend tells how a kept release does until ctx ends. One that has crashed again and again is
// not well before it has gone on for a while: it would be well and ill in turn.
func (b *board) tend(ctx context.Context, p pulse) {
	for ctx.Err() == nil {
		var err error
		if now, _ := b.status(); now == up {
			if err = retry.Sleep(ctx, p.pause()); err == nil {
				err = p.beats(ctx)
			}
		} else {
			err = p.comesUp(ctx)
		}
		fallen, rest := b.fallen(time.Now())
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errGivenUp):
			b.set(ended, err.Error())
		case err != nil:
			b.set(down, err.Error())
		case rest > 0:
			b.set(down, "it runs again, but "+fallen)
		default:
			b.set(up, join(fallen, p.remark()))
			continue
		}
		pause := watchPause
		if err == nil {
			pause = min(pause, rest)
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func join(a, b string) string {
	if a != "" && b != "" {
		return a + "; " + b
	}
	return a + b
}

// fall notes that a kept release has ended by itself after a while. It returns how often that has happened of
// late, for people; empty if it is the first time.
func (b *board) fall(now time.Time, ran time.Duration, how error) string {
	if b.crashed != nil {
		b.crashed()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.falls.add(now, ran, how)
	if n := len(b.falls.at); n > 1 {
		return fmt.Sprintf(", for the %s time in 10 minutes", ordinal(n))
	}
	return ""
}

// fallen says how often a release has crashed of late, empty if it has not, and for how long it
// must still go on to count as well.
func (b *board) fallen(now time.Time) (text string, rest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.falls.tell(now)
}

// awaitLimit is how long a kept release may take to do well.
func awaitLimit(check *checker) time.Duration {
	if check == nil {
		return 2 * settleTime
	}
	return 2*settleTime + check.spec.Deadline.D()
}

// untilWell waits until a release's check passes or, without one, for settleTime.
func untilWell(ctx context.Context, check *checker) error {
	if check != nil {
		return check.await(ctx)
	}
	return retry.Sleep(ctx, settleTime)
}
