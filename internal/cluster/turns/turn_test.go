package turns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

var errNoLeader = errors.New("no leader")

type reply struct {
	answer rpc.TurnAnswer
	err    error
}

var (
	grant   = reply{answer: rpc.TurnAnswer{Granted: true}}
	failure = reply{err: errNoLeader}
)

func refusal(retryMS int64) reply { return reply{answer: rpc.TurnAnswer{RetryMS: retryMS}} }

func TestPausesBetweenRequests(t *testing.T) {
	// With this many rounds, the jitter misses the outer tenth of its range with a probability below 1e-13.
	const rounds = 300
	for name, c := range map[string]struct {
		replies []reply // repeated
		pauses  []int64 // in milliseconds
	}{
		"renewals, whatever their answer": {[]reply{grant, failure, refusal(9000)}, []int64{2000, 2000, 2000}},
		"refusals":                        {[]reply{refusal(0), refusal(700), refusal(60_000)}, []int64{200, 700, 10_000}},
		"failures": {
			append(slices.Repeat([]reply{failure}, 12), refusal(500)),
			[]int64{1000, 2000, 3000, 4000, 5000, 6000, 7000, 8000, 9000, 10_000, 10_000, 10_000, 500},
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var times []time.Time
			New("web", func(context.Context, rpc.TurnRequest) (rpc.TurnAnswer, error) {
				r := c.replies[len(times)%len(c.replies)]
				if times = append(times, time.Now()); len(times) > rounds*len(c.replies) {
					cancel()
				}
				return r.answer, r.err
			}, slog.New(slog.DiscardHandler)).Run(ctx)
			pauses := make([][]time.Duration, len(c.replies))
			for i, next := range times[1:] {
				pauses[i%len(pauses)] = append(pauses[i%len(pauses)], next.Sub(times[i]))
			}
			for i, ms := range c.pauses {
				tenth := time.Duration(ms) * time.Millisecond / 10
				if least, most := slices.Min(pauses[i]), slices.Max(pauses[i]); least/tenth != 5 || most/tenth != 14 {
					t.Errorf("%s: reply %d is followed by %s to %s, want %s ± 50%%", name, i, least, most, 10*tenth)
				}
			}
		})
	}
}

func TestRequestsOfATurn(t *testing.T) {
	const ms = time.Millisecond
	const warning = `level=WARN msg="cannot reach the leader about max_unavailable; retrying" turn=%s error="no leader"` + "\n"
	for name, c := range map[string]struct {
		replies           []reply       // the last is repeated
		take, end, cancel time.Duration // when each is called; zero: never
		want              string
		held              bool
		warnings          []string
	}{
		"granted":   {replies: []reply{grant}, end: 20 * ms, want: "wanted 0s, done 20ms, returned 20ms", held: true},
		"given up":  {replies: []reply{refusal(1000)}, end: 20 * ms, want: "wanted 0s, done 20ms, returned 20ms"},
		"cancelled": {replies: []reply{grant}, cancel: 20 * ms, want: "wanted 0s, returned 20ms", held: true},
		"taken after a refusal": {
			replies: []reply{refusal(1000)}, take: 10 * ms, end: 20 * ms, want: "wanted 0s, held 10ms, done 20ms, returned 20ms", held: true,
		},
		"taken after a failure": {
			replies: []reply{failure, grant, failure, grant}, take: 10 * ms, end: 20 * ms,
			want: "wanted 0s, held 10ms, done 20ms, done 1.02s, returned 1.02s", held: true, warnings: []string{"wanted", "done"},
		},
		"cannot be returned": {
			replies: []reply{grant, failure}, end: 20 * ms, held: true, warnings: []string{"done"},
			want: "wanted 0s, done 20ms, done 1.02s, done 2.02s, done 3.02s, done 4.02s, done 5.02s, done 6.02s, done 7.02s, done 8.02s, done 9.02s, returned 10.02s",
		},
		"cancelled while it is returned": {
			replies: []reply{failure}, end: 20 * ms, cancel: 1500 * ms, want: "wanted 0s, done 20ms, done 1.02s, returned 1.5s", warnings: []string{"wanted"},
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var events []string
			var log strings.Builder
			var turn *Turn
			start := time.Now()
			turn = New("web", func(_ context.Context, req rpc.TurnRequest) (rpc.TurnAnswer, error) {
				if req != (rpc.TurnRequest{App: "web", ID: turn.id, State: req.State}) {
					t.Errorf("%s: request %+v", name, req)
				}
				r := c.replies[min(len(events), len(c.replies)-1)]
				events = append(events, fmt.Sprint(req.State, " ", time.Since(start)))
				return r.answer, r.err
			}, untimedLog(&log))
			at := func(d time.Duration, f func()) {
				if d > 0 {
					time.AfterFunc(d, func() { f(); f() }) // each may be repeated
				}
			}
			at(c.take, turn.Take)
			at(c.end, turn.End)
			at(c.cancel, cancel)
			turn.Run(ctx)
			if got := strings.Join(append(events, fmt.Sprint("returned ", time.Since(start))), ", "); got != c.want || turn.IsHeld() != c.held {
				t.Errorf("%s: %s; held: %t", name, got, turn.IsHeld())
			}
			var want []byte
			for _, state := range c.warnings {
				want = fmt.Appendf(want, warning, state)
			}
			if log.String() != string(want) {
				t.Errorf("%s: logged %q, want %q", name, &log, want)
			}
		})
	}
}

func untimedLog(out *strings.Builder) *slog.Logger {
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

func TestCancelledRequestIsNotLogged(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var log strings.Builder
	New("web", func(ctx context.Context, _ rpc.TurnRequest) (rpc.TurnAnswer, error) {
		cancel()
		return rpc.TurnAnswer{}, ctx.Err()
	}, untimedLog(&log)).Run(ctx)
	if log.Len() > 0 {
		t.Errorf("logged %q", &log)
	}
}

func TestTurnsHaveDifferentIDs(t *testing.T) {
	if a, b := New("web", nil, nil), New("web", nil, nil); a.id == b.id {
		t.Errorf("both have the ID %d", a.id)
	}
}
