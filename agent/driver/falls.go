package driver

import (
	"fmt"
	"time"
)

// Bounds of what is remembered of crashes.
const (
	fallWindow = 10 * time.Minute // for which a crash is told, as "the last 10 minutes"
	MaxFalls   = 999
)

// falls are the moments of late at which a kept release has ended by itself.
type falls struct {
	Steady time.Duration // that a release must go on after a crash at most, and after the second at least
	at     []time.Time
	ran    time.Duration // before the last
	last   string        // how it ended last
}

func (f *falls) add(now time.Time, ran time.Duration, how error) {
	f.forget(now)
	f.at = append(f.at[max(0, len(f.at)-MaxFalls+1):], now)
	f.ran, f.last = ran, how.Error()
}

func (f *falls) forget(now time.Time) {
	for len(f.at) > 0 && now.Sub(f.at[0]) > fallWindow {
		f.at = f.at[1:]
	}
}

// tell says how often a release has crashed of late, and for how long it must still run to be
// taken for well. After one crash that is twice as long as it had run before, up to steady; after
// more, twice the longest time that it took to crash again. So, however slowly a loop turns, the
// release is not well and ill in turn.
func (f *falls) tell(now time.Time) (text string, rest time.Duration) {
	f.forget(now)
	n := len(f.at)
	if n == 0 {
		return "", 0
	}
	need, times := f.Steady, fmt.Sprintf("%d times", n)
	if n == 1 {
		need, times = min(need, 2*f.ran), "once"
	}
	for i := 1; i < n; i++ {
		need = max(need, 2*f.at[i].Sub(f.at[i-1]))
	}
	need = min(need, fallWindow)
	rest = max(0, need-now.Sub(f.at[n-1]))
	if rest > 0 {
		text = fmt.Sprintf(" and will be healthy after running for %s", max(need.Round(time.Second), time.Second))
	}
	return fmt.Sprintf("it has crashed %s in the last 10 minutes%s; last: %s", times, text, f.last), rest
}

// ordinal writes 2nd, 3rd, 11th.
func ordinal(n int) string {
	suffix := "th"
	if n/10%10 != 1 {
		switch n % 10 {
		case 1:
			suffix = "st"
		case 2:
			suffix = "nd"
		case 3:
			suffix = "rd"
		}
	}
	return fmt.Sprint(n, suffix)
}
