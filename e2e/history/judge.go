package history

import (
	"cmp"
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// Longer campaigns: make histories HISTORY=10m SEED=7
var (
	historyFor  = flag.Duration("history.for", 0, "how long recorded histories run under faults; 0: a few seconds")
	historySeed = flag.Uint64("history.seed", 0, "of the clients and the faults; 0: a new one")
)

// Span returns a test's recording time and seed from the flags. They default to short and a random seed.
func Span(short time.Duration) (time.Duration, uint64) {
	span, seed := *historyFor, *historySeed
	if span == 0 {
		span = short
	}
	if seed == 0 {
		seed = rand.Uint64()
	}
	return span, seed
}

// checkTimeout bounds the linearizability check of one app.
const checkTimeout = 6 * time.Second

// minCalls is the smallest history worth checking. On a busy host, recording is extended to reach it.
const minCalls = 50

// Judge runs a load with faults for a while and checks what was recorded.
func Judge(t *testing.T, load *Load, seed uint64, span time.Duration, faults func(context.Context)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), span+time.Minute)
	defer cancel()
	go func() {
		for next := time.NewTimer(span); ; next.Reset(100 * time.Millisecond) {
			select {
			case <-next.C:
			case <-ctx.Done():
				return
			}
			if calls, _ := load.Record.Count(); calls >= minCalls {
				cancel()
			}
		}
	}()
	faulty := make(chan struct{})
	go func() { defer close(faulty); faults(ctx) }()
	loaded := make(chan error, 1)
	go func() { loaded <- load.Run(ctx) }()
	<-faulty
	if err := <-loaded; err != nil {
		t.Errorf("seed %d: %v", seed, err)
	}
	calls, unknown := load.Record.Count()
	begun := time.Now()
	judged, err := load.Record.Check(load.Apps, checkTimeout, t.ArtifactDir())
	if err != nil || judged == 0 {
		t.Errorf("seed %d: %d of %d apps judged: %v", seed, judged, len(load.Apps), err)
	}
	t.Logf("seed %d: %d calls, %d with an unknown outcome; %d of %d apps judged in %s",
		seed, calls, unknown, judged, len(load.Apps), time.Since(begun).Round(time.Millisecond))
	if calls < minCalls {
		t.Errorf("only %d calls: there is nothing to judge", calls)
	}
	for _, app := range load.Apps {
		checkCorruptionDetected(t, app, load.Record.Operations(app))
	}
}

// checkCorruptionDetected corrupts a valid history and fails the test if the checker still accepts it. It either drops an
// acknowledged deployment from a list, or makes a read return a stale goal.
func checkCorruptionDetected(t *testing.T, app string, ops []porcupine.Operation) {
	t.Helper()
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	acked := func(key string, before int64) bool {
		return slices.ContainsFunc(ops, func(o porcupine.Operation) bool {
			c := o.Input.(Call)
			return c.Kind == Submit && c.Key == key && o.Return < before && o.Output.(Answer).Verdict == Done
		})
	}
	for i, o := range ops {
		a := o.Output.(Answer)
		switch k := o.Input.(Call).Kind; {
		case k == List && len(a.Keys) > 1 && acked(a.Keys[len(a.Keys)-1], o.Call):
			a.Keys = a.Keys[:len(a.Keys)-1]
		case k == Goal && a.Goal != nil && a.Goal.Generation.Sequence > 2:
			old := *a.Goal
			old.Generation.Sequence -= 2
			a.Goal = &old
		default:
			continue
		}
		bad := slices.Clone(ops[:i+1]) // later operations cannot make it valid
		bad[i].Output = a
		if err := CheckOperations(app, bad, checkTimeout, ""); err == nil {
			t.Errorf("a falsified %s of %s passes", o.Input.(Call).Kind, app)
		}
		return
	}
}
