package fullcell

import (
	"log/slog"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/membership"
)

func TestVerdictsAreJudgedByReachability(t *testing.T) {
	for pair, want := range map[[2]string]stepResult{
		{"a", "b"}: {FalseFailures: 1}, {"far", "far2"}: {FalseFailures: 1},
		{"a", "far"}: {TrueFailures: 1}, {"far", "a"}: {TrueFailures: 1}, {"far", "off"}: {TrueFailures: 1}, {"off", "a"}: {},
	} {
		known := truth{hosts: map[string]*host{}, failed: map[verdict]bool{}}
		for _, name := range []string{"a", "b", "far", "far2", "off"} {
			known.set(&host{name: name}, name == "off", len(name) > 1)
		}
		slog.New(logWatcher{slog.DiscardHandler, &known, known.hosts[pair[0]], t.Context()}).Info(membership.FailedMessage, "member", pair[1])
		var got stepResult
		if known.takeFailures(&got); got != want {
			t.Errorf("%s about %s: %+v", pair[0], pair[1], got)
		}
	}
}

// One chunk doubles its holders in each round, and every further chunk adds a round.
func TestBound(t *testing.T) {
	for _, c := range []struct{ machines, chunks, rounds int }{{1, 1, 1}, {7, 1, 3}, {8, 1, 4}, {1500, 16, 26}} {
		if got := bound(c.machines, c.chunks, int64(c.chunks), 8); got != float64(c.rounds) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
