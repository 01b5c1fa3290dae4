package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Condition is the health of an accepted release, which is one that has passed its trial.
type Condition int

// The conditions.
const (
	Down  Condition = iota // unhealthy, but may recover
	Up                     // healthy
	Ended                  // will not be restarted
)

// Board holds a release's condition, which callers can read or wait for.
type Board struct {
	changed func() // called by Set on each change
	Crashed func() // called on each crash; may be nil

	mu      sync.Mutex
	now     Condition
	problem starling.Failure // or a remark
	cause   starling.Cause   // of problem
	setAt   time.Time
	news    chan struct{} // capacity 1
	Crashes crashHistory
	bug     sync.Once // logs only the first panic
}

func NewBoard(changed func()) *Board { return &Board{changed: changed, news: make(chan struct{}, 1)} }

// Status returns the release's condition, with a reason or remark.
func (b *Board) Status() (Condition, string) {
	now, problem := b.Problem()
	return now, problem.String()
}

// Problem is Status, with the reason as fields.
func (b *Board) Problem() (Condition, starling.Failure) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now, b.problem
}

// Cause returns the code of the reason that Status returns, or "".
func (b *Board) Cause() starling.Cause {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cause
}

// Recovers reports whether check, which may be nil, passes although the release is still down. A crash loop is no recovery.
func (b *Board) Recovers(check *health.Checker) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	probes := check != nil && len(check.Spec.HTTP)+len(check.Spec.TCP)+len(check.Spec.Exec) > 0 // unlike health.Running
	return probes && b.now == Down && len(b.Crashes.at) < 2 && check.PassedSince(b.setAt) && check.FailingFor() == 0
}

// Set records a condition whose reason has no code.
func (b *Board) Set(c Condition, reason string) { b.set(c, starling.Failure{Summary: reason}, "") }

// SetError is Set for an error, which may have the app's output.
func (b *Board) SetError(c Condition, err error) { b.set(c, applog.FailureOf(err), "") }

// SetDown records the error that makes the release unhealthy, with its code.
func (b *Board) SetDown(err error) { b.set(Down, applog.FailureOf(err), health.CauseOf(err)) }

func (b *Board) set(c Condition, problem starling.Failure, cause starling.Cause) {
	b.mu.Lock()
	same := b.now == c && b.problem == problem && b.cause == cause
	b.now, b.problem, b.cause, b.setAt = c, problem, cause, time.Now()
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

// Await waits up to limit for the release to become healthy.
func (b *Board) Await(ctx context.Context, limit time.Duration) error {
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		b.mu.Lock()
		now, problem, cause := b.now, &applog.FailureError{Failure: b.problem}, b.cause
		b.mu.Unlock()
		switch now {
		case Up:
			return nil
		case Ended:
			return fmt.Errorf("%w: %w", proc.ErrExited, problem)
		}
		select {
		case <-b.news:
		case <-t.C:
			if cause == starling.CauseCheckTimeout {
				problem.Err = health.ErrTimeout
			}
			return fmt.Errorf("not healthy within %s: %w", limit, problem)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// healthProbe is a driver's way to check the health of an accepted release.
type healthProbe interface {
	ComesUp(ctx context.Context) error // waits until the release is healthy, or returns why it is not
	Beats(ctx context.Context) error   // checks that it is still healthy
	Pause() time.Duration              // the interval between checks of a healthy release
	Remark() string                    // a note to report even though it is healthy
}

// ErrGivenUp means that a release will not be restarted automatically.
var ErrGivenUp = errors.New("given up")

// Tend keeps the condition up to date until ctx ends. After crashes, a release must stay up for a while before it counts
// as healthy, so that a crash loop does not make the condition flap.
func (b *Board) Tend(ctx context.Context, p healthProbe) {
	for ctx.Err() == nil {
		var err error
		if now, _ := b.Status(); now == Up {
			if err = retry.Sleep(ctx, p.Pause()); err == nil {
				err = p.Beats(ctx)
			}
		} else {
			err = p.ComesUp(ctx)
		}
		recentCrashes, rest := b.recentCrashes(time.Now())
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, ErrGivenUp):
			b.SetError(Ended, err)
		case err != nil:
			b.SetDown(err)
		case rest > 0:
			b.set(Down, recentCrashes.Prefixed("it is running again, but "), starling.CauseRecovering)
		default:
			b.set(Up, recentCrashes.Join("; ", starling.Failure{Summary: p.Remark()}), "")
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

// Fall records a crash of an accepted release, whose uptime was ran. It returns a message suffix with the number of
// recent crashes, or "" for the first.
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

// recentCrashes describes the recent crashes, if any, and returns how much longer the release must run to count as healthy.
func (b *Board) recentCrashes(now time.Time) (crashes starling.Failure, rest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Crashes.summary(now)
}

// AwaitLimit is how long an accepted release may take to become healthy.
func AwaitLimit(check *health.Checker) time.Duration {
	if check == nil {
		return 2 * health.SettleTime
	}
	return 2*health.SettleTime + check.Spec.Deadline.D()
}

// UntilWell waits until a release's check passes or, without one, for health.SettleTime.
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

// Guard is fault.Safely for supervision code that runs repeatedly. It logs only the first panic.
func (b *Board) Guard(log *slog.Logger, do func() error) error {
	err := fault.Safely(do)
	if fault.Is(err) {
		b.bug.Do(func() { fault.Log(log, err) })
	}
	return err
}
