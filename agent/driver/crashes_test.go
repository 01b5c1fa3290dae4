package driver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// loop is the pulse of a release that crashes after each run, and of which a driver tells the board.
type loop struct{ *Board }

func (l loop) ComesUp(ctx context.Context) error { return retry.Sleep(ctx, health.SettleTime) }

func (l loop) Beats(context.Context) error { return nil }

func (l loop) Pause() time.Duration { return health.CheckAgainEvery }

func (l loop) Remark() string { return "" }

// TestACrashLoopDoesNotFlicker runs releases that crash after a time, and counts how often they
// seem to be well again.
func TestACrashLoopDoesNotFlicker(t *testing.T) {
	for _, run := range []time.Duration{2 * time.Second, 20 * time.Second, 45 * time.Second, 4 * time.Minute} {
		bubble.Test(t, func(t *testing.T) {
			recovered := 0
			var b *Board
			b = NewBoard(func() {
				if now, _ := b.Status(); now == Up {
					recovered++
				}
			})
			b.Crashes.Steady = 30 * time.Second
			turn := func(d time.Duration) {
				ctx, cancel := context.WithTimeout(t.Context(), d)
				defer cancel()
				b.Tend(ctx, loop{b})
			}
			for range 10 {
				turn(run)
				b.Set(Down, "boom"+b.Fall(time.Now(), run, errors.New("boom")))
				time.Sleep(time.Second)
			}
			if recovered > 3 { // at the start, and after the first crash, with what there is to say of it
				t.Errorf("with runs of %s it was well %d times", run, recovered)
			}
			// Mended, it is well for good after a while, and its crashes are forgotten.
			turn(2*run + 35*time.Second)
			if now, why := b.Status(); now != Up || !strings.Contains(why, "crashed") {
				t.Errorf("mended after runs of %s: %d, %s", run, now, why)
			}
			turn(crashWindow)
			if now, why := b.Status(); now != Up || why != "" {
				t.Errorf("long after runs of %s: %d, %s", run, now, why)
			}
		})
	}
}

func TestOneCrashIsSoonMended(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBoard(func() {})
		b.Crashes.Steady = 30 * time.Second
		if often := b.Fall(time.Now(), time.Second, errors.New("boom")); often != "" {
			t.Errorf("said %q of the first crash", often)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 4*health.SettleTime)
		defer cancel()
		b.Tend(ctx, loop{b})
		if now, why := b.Status(); now != Up || why != "it has crashed once in the last 10 minutes; last: boom" {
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
