package agent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/retry"
)

// loop is the pulse of a release that crashes after each run, and of which a driver tells the board.
type loop struct{ *board }

func (l loop) comesUp(ctx context.Context) error { return retry.Sleep(ctx, settleTime) }
func (l loop) beats(context.Context) error       { return nil }
func (l loop) pause() time.Duration              { return checkAgainEvery }
func (l loop) remark() string                    { return "" }

// TestACrashLoopDoesNotFlicker runs releases that crash after a time, and counts how often they
// seem to be well again.
func TestACrashLoopDoesNotFlicker(t *testing.T) {
	for _, run := range []time.Duration{2 * time.Second, 20 * time.Second, 45 * time.Second, 4 * time.Minute} {
		bubble.Test(t, func(t *testing.T) {
			recovered := 0
			var b *board
			b = newBoard(func() {
				if now, _ := b.status(); now == up {
					recovered++
				}
			})
			b.falls.steady = 30 * time.Second
			turn := func(d time.Duration) {
				ctx, cancel := context.WithTimeout(t.Context(), d)
				defer cancel()
				b.tend(ctx, loop{b})
			}
			for range 10 {
				turn(run)
				b.set(down, "boom"+b.fall(time.Now(), run, errors.New("boom")))
				time.Sleep(time.Second)
			}
			if recovered > 3 { // at the start, and after the first crash, with what there is to say of it
				t.Errorf("with runs of %s it was well %d times", run, recovered)
			}
			// Mended, it is well for good after a while, and its crashes are forgotten.
			turn(2*run + 35*time.Second)
			if now, why := b.status(); now != up || !strings.Contains(why, "crashed") {
				t.Errorf("mended after runs of %s: %d, %s", run, now, why)
			}
			turn(fallWindow)
			if now, why := b.status(); now != up || why != "" {
				t.Errorf("long after runs of %s: %d, %s", run, now, why)
			}
		})
	}
}

func TestOneCrashIsSoonMended(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBoard(func() {})
		b.falls.steady = 30 * time.Second
		if often := b.fall(time.Now(), time.Second, errors.New("boom")); often != "" {
			t.Errorf("said %q of the first crash", often)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 4*settleTime)
		defer cancel()
		b.tend(ctx, loop{b})
		if now, why := b.status(); now != up || why != "it has crashed once in the last 10 minutes; last: boom" {
			t.Errorf("%d: %s", now, why)
		}
	})
}

func TestOrdinal(t *testing.T) {
	for n, want := range map[int]string{1: "1st", 2: "2nd", 3: "3rd", 4: "4th", 11: "11th", 12: "12th", 13: "13th", 21: "21st", 102: "102nd", 111: "111th"} {
		if got := ordinal(n); got != want {
			t.Errorf("%d: %s", n, got)
		}
	}
}

// A check that passes once and fails afterwards is seen, a single failure is none.
func TestACheckThatBeginsToFail(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, "healthy")
	if _, err := m.get("/sicken"); err != nil {
		t.Fatal(err)
	}
	rep := m.await(1, "activating")
	if !rep.Ailing || !strings.Contains(rep.Reason, "it was well, and now: health check") || !strings.Contains(rep.Reason, "not well") {
		t.Errorf("%+v", rep)
	}
	// It is told as well while the next release waits for its turn.
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t), func(g *starling.Goal) { g.Stage = starling.StageFetch }))
	if rep = m.await(2, "staged"); !rep.Ailing || !strings.Contains(rep.Reason, "the release that runs until then: it was well, and now") {
		t.Errorf("%+v", rep)
	}
	r.leader.setGoal(goal(3, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(3, "healthy")
	if _, err := m.get("/sicken"); err != nil {
		t.Fatal(err)
	}
	m.await(3, "activating")
	if _, err := m.get("/recover"); err != nil {
		t.Fatal(err)
	}
	if rep = m.await(3, "healthy"); rep.Ailing || rep.Reason != "" {
		t.Errorf("%+v", rep)
	}
}
