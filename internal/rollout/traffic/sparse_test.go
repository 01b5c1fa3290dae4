package traffic

import (
	"testing"
	"time"
)

func TestFiveSecondsFromARequestAreOneTrial(t *testing.T) {
	var s sparse
	requests := map[int64]counts{3: failures(3), 8: successes(1), 20: failures(50), 26: successes(1)}
	for second := range int64(31) {
		s.observe(requests[second], time.Unix(1e9+second, 0))
	}
	if want := (sample{events: 0.75 + 1, trials: 2}); s.windows != want {
		t.Errorf("got %+v, want %+v", s.windows, want)
	}
}

func TestFailuresOfRoutesThatFailedBeforeAreNotNew(t *testing.T) {
	if got := newFailures(counts{Requests: 10, Errors: 5, UsualErrors: 2}); got != (sample{events: 3, trials: 10}) {
		t.Errorf("got %+v", got)
	}
}
