package retry

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestPausesDoubleWithinBounds(t *testing.T) {
	const least, most = 100 * time.Millisecond, 15 * time.Second
	for before, want := range map[int]time.Duration{0: least, 1: 2 * least, 4: 16 * least, 8: most, 1 << 40: most} {
		for range 100 {
			if d := Pause(before, least, most); d < want/2 || d > want {
				t.Fatalf("%s after %d failures, want %s to %s", d, before, want/2, want)
			}
		}
	}
}

func TestBackoffBeginsAnew(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := Backoff{Min: time.Second, Max: time.Minute}
		took := func() time.Duration {
			began := time.Now()
			if err := b.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		for range 10 {
			took()
		}
		if d := took(); d < 30*time.Second || d > time.Minute {
			t.Errorf("%s after many failures", d)
		}
		b.Reset()
		if d := took(); d > time.Second {
			t.Errorf("%s after a success", d)
		}
	})
}

func TestSleepEndsWithTheContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		because := errors.New("the lease is over")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(because) })
		began := time.Now()
		if err := Sleep(ctx, time.Hour); !errors.Is(err, because) || time.Since(began) != time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		if err := (&Backoff{Min: time.Hour, Max: time.Hour}).Wait(ctx); !errors.Is(err, because) {
			t.Error(err)
		}
	})
}

func TestForGivesUpInTheEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		calls, away := 0, errors.New("away")
		began := time.Now()
		err := For(t.Context(), time.Minute, func(context.Context) error { calls++; return away })
		if took := time.Since(began); !errors.Is(err, away) || took < time.Minute || took > 66*time.Second || calls < 12 {
			t.Errorf("%v after %d calls in %s", err, calls, took)
		}
		calls = 5
		if err := For(t.Context(), time.Minute, func(context.Context) error {
			if calls--; calls > 0 {
				return away
			}
			return nil
		}); err != nil || calls != 0 {
			t.Errorf("%v with %d calls to go", err, calls)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		because := errors.New("the lease is over")
		if err := For(ctx, time.Minute, func(context.Context) error { cancel(because); return away }); !errors.Is(err, because) {
			t.Error(err)
		}
	})
}
