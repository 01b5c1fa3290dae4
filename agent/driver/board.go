package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/retry"
)

// Condition is how a release that is kept does.
type Condition int

// The conditions.
const (
	Down  Condition = iota // for now
	Up                     // well
	Ended                  // it was given up
)

// Board holds a release's condition for those who ask and those who wait.
type Board struct {
	changed func() // called at each change, by whom sets it
	Crashed func() // called at each fall; nil: nobody counts

	mu      sync.Mutex
	now     Condition
	reason  string
	news    chan struct{} // room for one
	Crashes falls
	bug     sync.Once // logs the first fault
}

func NewBoard(changed func()) *Board { return &Board{changed: changed, news: make(chan struct{}, 1)} }

// Status tells how a kept release does and what there is to say of it.
func (b *Board) Status() (Condition, string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now, b.reason
}

func (b *Board) Set(c Condition, reason string) {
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

// Await waits until a release that is kept does well, at most for a limit.
func (b *Board) Await(ctx context.Context, limit time.Duration) error {
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		now, reason := b.Status()
		switch now {
		case Up:
			return nil
		case Ended:
			return fmt.Errorf("%w: %s", proc.ErrExited, reason)
		}
		select {
		case <-b.news:
		case <-t.C:
			return fmt.Errorf("not healthy within %s: %s", limit, reason)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pulse is how a driver finds out how a kept release does.
type pulse interface {
	ComesUp(ctx context.Context) error // nil as soon as it does well, or the reason why it does not come to that
	Beats(ctx context.Context) error   // nil while it goes on doing well
	Pause() time.Duration              // between two looks at one that does well
	Remark() string                    // what is to be known though it does well
}

// ErrGivenUp says that a release will not be started again by itself.
var ErrGivenUp = errors.New("given up")

// Tend tells how a kept release does until ctx ends. One that has crashed again and again is
// not well before it has gone on for a while: it would be well and ill in turn.
func (b *Board) Tend(ctx context.Context, p pulse) {
	for ctx.Err() == nil {
		var err error
		if now, _ := b.Status(); now == Up {
			if err = retry.Sleep(ctx, p.Pause()); err == nil {
				err = p.Beats(ctx)
			}
		} else {
			err = p.ComesUp(ctx)
		}
		fallen, rest := b.fallen(time.Now())
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, ErrGivenUp):
			b.Set(Ended, err.Error())
		case err != nil:
			b.Set(Down, err.Error())
		case rest > 0:
			b.Set(Down, "it is running again, but "+fallen)
		default:
			b.Set(Up, Join(fallen, p.Remark()))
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

func Join(a, b string) string {
	if a != "" && b != "" {
		return a + "; " + b
	}
	return a + b
}

// Fall notes that a kept release has ended by itself after a while. It returns how often that has happened of
// late, for people; empty if it is the first time.
func (b *Board) Fall(now time.Time, ran time.Duration, how error) string {
	if b.Crashed != nil {
		b.Crashed()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Crashes.add(now, ran, how)
	if n := len(b.Crashes.at); n > 1 {
		return fmt.Sprintf(", for the %s time in 10 minutes", ordinal(n))
	}
	return ""
}

// fallen says how often a release has crashed of late, empty if it has not, and for how long it
// must still go on to count as well.
func (b *Board) fallen(now time.Time) (text string, rest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Crashes.tell(now)
}

// AwaitLimit is how long a kept release may take to do well.
func AwaitLimit(check *health.Checker) time.Duration {
	if check == nil {
		return 2 * health.SettleTime
	}
	return 2*health.SettleTime + check.Spec.Deadline.D()
}

// UntilWell waits until a release's check passes or, without one, for settleTime.
func UntilWell(ctx context.Context, check *health.Checker) error {
	if check != nil {
		return check.Await(ctx)
	}
	return retry.Sleep(ctx, health.SettleTime)
}

const (
	watchPause    = time.Second // between a check that has failed and the next
	ReadyRetryMin = time.Second // between two attempts to repair a release
	ReadyRetryMax = 30 * time.Second
)

// Guard is safely for what looks after a release, time and again: only the first fault is logged.
func (b *Board) Guard(log *slog.Logger, do func() error) error {
	err := fault.Safely(do)
	if fault.Is(err) {
		b.bug.Do(func() { fault.Log(log, err) })
	}
	return err
}
