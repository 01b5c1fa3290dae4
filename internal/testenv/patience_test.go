package testenv

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

type withDeadline struct {
	testing.TB
	at time.Time
}

func (d withDeadline) Deadline() (time.Time, bool) { return d.at, !d.at.IsZero() }

func TestPatienceFollowsTheDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		deadline    time.Time
		limit, want time.Duration
	}{
		"no deadline":      {time.Time{}, time.Second, maxPatience},
		"distant deadline": {time.Now().Add(time.Hour), time.Second, maxPatience},
		"passed deadline":  {time.Now(), time.Second, time.Second},
		"long limit":       {time.Time{}, time.Hour, time.Hour},
	} {
		if got := Patience(withDeadline{t, c.deadline}, c.limit); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	near := time.Now().Add(2 * time.Minute)
	if got := Patience(withDeadline{t, near}, time.Second); got > time.Minute || got < time.Until(near)/2-time.Second {
		t.Errorf("%s, want half of two minutes", got)
	}
}

func TestPatienceIsExactOnVirtualTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(100 * 365 * 24 * time.Hour) // past the real date
		if got := Patience(t, time.Second); got != time.Second {
			t.Errorf("%s, want 1s", got)
		}
	})
}
