package traffic

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlySuccessesAreServed(t *testing.T) {
	if got := served(counts{Requests: 20, Errors: 1, Canceled: 2, ClientErrors: 4, Foreign: 8}); got != 5 {
		t.Errorf("got %d", got)
	}
}

func TestOutageNeedsTenRefusalsAndNineInTenRequests(t *testing.T) {
	for name, c := range map[string]struct {
		counts
		want bool
	}{
		"nine":             {refusals(9), false},
		"ten":              {refusals(10), true},
		"89%":              {percent(refusals(89)), false},
		"90%":              {percent(refusals(90)), true},
		"beside a scanner": {refusals(10).Add(scans(100)), true},
	} {
		if got := RefusesNearlyAll(c.counts); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestReleaseEndsAnOutageThatBeganOnThePreviousOneAlone(t *testing.T) {
	up, down := successes(100), failures(100)
	for name, c := range map[string]struct {
		oldBefore, old, fresh counts
		want                  bool
	}{
		"it began since the switch": {up, down, up, true},
		"the release shares it":     {up, down, down, false},
		"a machine was always down": {down, down, up, false},
	} {
		r := reading{fresh: starling.ReleaseTraffic{Before: up, Total: c.fresh}, baseline: starling.ReleaseTraffic{Before: c.oldBefore, Total: c.old}}
		if got := r.endsOutage(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestRefusalsHidErrorsIfTheyDominatedAndTheReleaseServesTen(t *testing.T) {
	for name, c := range map[string]struct {
		before, fresh counts
		want          bool
	}{
		"ten successes":       {refusals(100), successes(10), true},
		"nine successes":      {refusals(100), successes(9), false},
		"as many were errors": {refusals(50).Add(failures(50)), successes(10), false},
	} {
		r := reading{fresh: starling.ReleaseTraffic{Before: c.before, Total: c.fresh}}
		if got := r.hidErrors(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
