package driver

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Limits of the crash history.
const (
	crashWindow = 10 * time.Minute // how long a crash is reported; messages say "the last 10 minutes"
	MaxFalls    = 999
)

// crashHistory holds the times of an accepted release's recent crashes.
type crashHistory struct {
	Steady time.Duration // uptime needed to count as healthy: the maximum after one crash, the minimum after more
	at     []time.Time
	ran    time.Duration    // uptime before the last crash
	last   starling.Failure // of the last crash
}

func (f *crashHistory) add(now time.Time, ran time.Duration, how error) {
	f.forget(now)
	f.at = append(f.at[max(0, len(f.at)-MaxFalls+1):], now)
	f.ran, f.last = ran, applog.FailureOf(how)
}

func (f *crashHistory) forget(now time.Time) {
	for len(f.at) > 0 && now.Sub(f.at[0]) > crashWindow {
		f.at = f.at[1:]
	}
}

// summary describes the recent crashes, and returns how much longer the release must run to count as healthy. After one
// crash it needs twice its previous uptime, up to Steady. After more, it needs twice the longest interval between
// crashes, from Steady up to crashWindow. So even a slow crash loop does not make the condition flap.
func (f *crashHistory) summary(now time.Time) (crashes starling.Failure, rest time.Duration) {
	f.forget(now)
	n := len(f.at)
	if n == 0 {
		return starling.Failure{}, 0
	}
	need, times := f.Steady, fmt.Sprintf("%d times", n)
	if n == 1 {
		need, times = min(need, 2*f.ran), "once"
	}
	for i := 1; i < n; i++ {
		need = max(need, 2*f.at[i].Sub(f.at[i-1]))
	}
	need = min(need, crashWindow)
	rest = max(0, need-now.Sub(f.at[n-1]))
	text := ""
	if rest > 0 {
		text = fmt.Sprintf(" and will be healthy after running for %s", max(need.Round(time.Second), time.Second))
	}
	return f.last.Prefixed(fmt.Sprintf("it has crashed %s in the last 10 minutes%s; last: ", times, text)), rest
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
