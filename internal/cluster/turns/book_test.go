package turns

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// leader answers requests at the time that the test sets.
type leader struct {
	book       Book
	limit      int
	since, now time.Time
}

func newLeader(limit int) *leader { return &leader{limit: limit, now: time.Unix(1e9, 0)} }

func (l *leader) answer(app, machine string, id uint64, state rpc.TurnState) rpc.TurnAnswer {
	return l.book.Answer(rpc.TurnRequest{App: app, Machine: machine, ID: id, State: state}, l.limit, l.since, l.now)
}

func (l *leader) wants(machine string) rpc.TurnAnswer {
	return l.answer("web", machine, 1, rpc.TurnWanted)
}

func TestAnswers(t *testing.T) {
	const wanted, held, done = rpc.TurnWanted, rpc.TurnHeld, rpc.TurnDone
	granted, first, second, none := rpc.TurnAnswer{Granted: true}, rpc.TurnAnswer{RetryMS: 200}, rpc.TurnAnswer{RetryMS: 400}, rpc.TurnAnswer{}
	type exchange struct {
		app, machine string
		id           uint64
		state        rpc.TurnState
		want         rpc.TurnAnswer
	}
	for name, c := range map[string]struct {
		leading   time.Duration
		exchanges []exchange
	}{
		"each app has its own limit": {time.Hour, []exchange{
			{"web", "a", 1, wanted, granted}, {"api", "b", 1, wanted, granted}, {"web", "b", 1, wanted, first}, {"api", "a", 1, wanted, first},
		}},
		"a taken turn may exceed the limit, and counts": {time.Hour, []exchange{
			{"web", "a", 1, wanted, granted}, {"web", "b", 1, held, granted}, {"web", "a", 1, done, none},
			{"web", "c", 1, wanted, first}, {"web", "b", 1, done, none}, {"web", "c", 1, wanted, granted},
		}},
		"a holder's next turn replaces its last": {time.Hour, []exchange{
			{"web", "a", 1, wanted, granted}, {"web", "a", 2, wanted, granted}, {"web", "a", 1, done, none},
			{"web", "b", 1, wanted, first}, {"web", "a", 2, done, none}, {"web", "b", 1, wanted, granted},
		}},
		"only the holder returns a turn": {time.Hour, []exchange{
			{"web", "a", 1, wanted, granted}, {"web", "b", 1, done, none}, {"web", "c", 1, wanted, first},
		}},
		"a machine waits until it gives up or holds a turn": {time.Hour, []exchange{
			{"web", "a", 1, wanted, granted}, {"web", "b", 1, wanted, first}, {"web", "c", 1, wanted, second}, {"web", "c", 1, wanted, second},
			{"web", "b", 1, done, none}, {"web", "d", 1, wanted, second}, {"web", "c", 1, held, granted}, {"web", "d", 1, wanted, first},
		}},
		"a new leader only learns the held turns": {15*time.Second - 1, []exchange{
			{"web", "a", 1, wanted, first}, {"web", "b", 1, held, granted}, {"web", "b", 1, wanted, granted},
		}},
		"it grants turns after 15 seconds": {15 * time.Second, []exchange{{"web", "a", 1, wanted, granted}}},
	} {
		l := newLeader(1)
		l.since = l.now.Add(-c.leading)
		for i, e := range c.exchanges {
			if got := l.answer(e.app, e.machine, e.id, e.state); got != e.want {
				t.Errorf("%s: answer %d is %+v, want %+v", name, i, got, e.want)
			}
		}
	}
}

func TestWaitingMachinesAreSpaced(t *testing.T) {
	for _, c := range []struct {
		limit, waiting int
		retryMS        int64
	}{{1, 1, 200}, {1, 5, 1000}, {5, 5, 1000}, {6, 6, 1000}, {100, 19, 200}, {100, 21, 210}, {1, 49, 9800}, {1, 51, 10_000}} {
		l := newLeader(c.limit)
		var last rpc.TurnAnswer
		for i := range c.limit + c.waiting {
			last = l.wants(fmt.Sprint("m", i))
		}
		if last != (rpc.TurnAnswer{RetryMS: c.retryMS}) {
			t.Errorf("%+v: got %+v", c, last)
		}
	}
}

func TestSilenceCountsOnlyWhileRequestsArrive(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		gaps []time.Duration // between requests; repeated
		want int             // requests until the turn is free
	}{
		"ten a second":                 {[]time.Duration{100 * ms}, 600},
		"every second":                 {[]time.Duration{1000 * ms}, 60},
		"every two seconds":            {[]time.Duration{2000 * ms}, 30},
		"a gap counts as two seconds":  {[]time.Duration{time.Minute}, 30},
		"requests out of order":        {[]time.Duration{-10 * time.Second, 11 * time.Second}, 120},
		"expiry is checked per second": {[]time.Duration{900 * ms}, 68},
	} {
		l := newLeader(1)
		l.wants("dead")
		requests := 0
		for granted := false; !granted && requests < 1000; requests++ {
			l.now = l.now.Add(c.gaps[requests%len(c.gaps)])
			granted = l.wants("next").Granted
		}
		if requests != c.want {
			t.Errorf("%s: free after %d requests, want %d", name, requests, c.want)
		}
	}
}

func TestRenewalKeepsATurnWhileASilentWaiterIsForgotten(t *testing.T) {
	l := newLeader(1)
	for second := range 700 {
		l.answer("web", "holder", 1, rpc.TurnHeld)
		if second == 10 {
			l.wants("silent")
		}
		l.now = l.now.Add(time.Second)
		want := rpc.TurnAnswer{RetryMS: 200}
		if second >= 10 && second < 69 {
			want.RetryMS = 400
		}
		if got := l.wants("patient"); got != want {
			t.Fatalf("after %d s: got %+v, want %+v", second+1, got, want)
		}
	}
}

func TestIdleAppIsDropped(t *testing.T) {
	for name, c := range map[string]struct {
		otherApp, next time.Duration // times of requests
		free           bool
	}{
		"within ten minutes":         {0, 10*time.Minute - 1, false},
		"after ten minutes":          {0, 10 * time.Minute, true},
		"a minute after a check":     {9 * time.Minute, 10 * time.Minute, true},
		"checked only once a minute": {9*time.Minute + 1, 10 * time.Minute, false},
	} {
		l := newLeader(1)
		start := l.now
		l.wants("a")
		l.now = start.Add(c.otherApp)
		l.answer("api", "a", 1, rpc.TurnWanted)
		l.now = start.Add(c.next)
		if got := l.wants("b").Granted; got != c.free {
			t.Errorf("%s: granted: %t", name, got)
		}
	}
}
