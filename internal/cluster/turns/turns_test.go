package turns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// region has a leader that can be replaced, and counts the machines that are stopped.
type region struct {
	mu                       sync.Mutex
	book                     *Book
	since                    time.Time
	limit                    int
	stopped, most, requested int
}

func (r *region) ask(machine string) Ask {
	return func(_ context.Context, req rpc.TurnRequest) (rpc.TurnAnswer, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.requested++; time.Now().Before(r.since) {
			return rpc.TurnAnswer{}, errors.New("no leader")
		}
		req.Machine = machine
		return r.book.Answer(req, r.limit, r.since, time.Now()), nil
	}
}

func (r *region) count(change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped += change
	r.most = max(r.most, r.stopped)
}

// roll switches all machines, and returns the virtual time that it took.
func (r *region) roll(ctx context.Context, machines int, start func(machine int) time.Duration) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range machines {
		turn := New("web", r.ask(fmt.Sprint("m", i)), slog.New(slog.DiscardHandler))
		all.Go(func() { turn.Run(ctx) })
		all.Go(func() {
			<-turn.Held()
			r.count(1)
			time.Sleep(start(i))
			r.count(-1)
			turn.End()
		})
	}
	all.Wait()
	return time.Since(began)
}

func TestLimitHoldsAcrossAChangeOfLeader(t *testing.T) {
	for machines, limit := range map[int]int{1: 1, 3: 1, 100: 25, 10000: 2500} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			if machines > 100 {
				testenv.NotInSample(t)
			}
			bubble.Test(t, func(t *testing.T) {
				r := &region{book: new(Book), limit: limit}
				time.AfterFunc(2*time.Second, func() {
					r.mu.Lock()
					defer r.mu.Unlock()
					r.book, r.since = new(Book), time.Now().Add(3*time.Second)
				})
				const start = 25 * time.Second // longer than the election and the handover
				took := r.roll(t.Context(), machines, func(int) time.Duration { return start })
				ideal, rate := time.Duration(machines/limit)*start, float64(r.requested)/took.Seconds()
				t.Logf("%d machines: %s, at best %s; %.0f requests a second", machines, took, ideal, rate)
				if r.most != limit || took > ideal*11/10 || rate > float64(2*max(limit, minRequestsPerSecond)) {
					t.Errorf("%d of %d machines were stopped, with a limit of %d", r.most, machines, limit)
				}
			})
		})
	}
}

func TestNextMachineBeginsWhenAnyOneFinishes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := &region{book: new(Book), limit: 2}
		var first sync.Once
		took := r.roll(t.Context(), 10, func(int) time.Duration {
			start := 5 * time.Second
			first.Do(func() { start = 2 * time.Minute })
			return start
		})
		if took != 2*time.Minute || r.most != 2 {
			t.Errorf("%d were stopped at most, and it took %s, want the time of the slowest machine", r.most, took)
		}
	})
}

func TestWhatFreesATurn(t *testing.T) {
	var b Book
	now := time.Unix(1e9, 0)
	ask := func(machine string, id uint64, state rpc.TurnState) bool {
		return b.Answer(rpc.TurnRequest{App: "web", Machine: machine, ID: id, State: state}, 1, time.Time{}, now).Granted
	}
	for range 2 { // the first answer may be lost
		if !ask("a", 2, rpc.TurnWanted) {
			t.Fatal("a free turn is refused")
		}
	}
	if ask("a", 1, rpc.TurnDone); ask("b", 1, rpc.TurnWanted) {
		t.Fatal("the end of an earlier turn freed it")
	}
	if now = now.Add(5 * time.Minute); ask("b", 1, rpc.TurnWanted) {
		t.Fatal("it expired while the leader was unreachable")
	}
	silent := renewEvery
	for ; silent < time.Hour && !ask("b", 1, rpc.TurnWanted); silent += time.Second {
		now = now.Add(time.Second)
	}
	if silent != forgetAfter {
		t.Errorf("a dead machine's turn was free after %s", silent)
	}
}
