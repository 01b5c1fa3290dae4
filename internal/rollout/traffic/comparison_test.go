package traffic

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDescriptionNamesOnlyWhatOccurred(t *testing.T) {
	type release = starling.ReleaseTraffic
	for want, r := range map[string]reading{
		"no requests (before the switch: no requests)": {},
		"1 of 20 requests failed, 2 answered with 4xx, 3 for files that it need not have, 4 canceled (previous release: 2 of 2 requests failed)": {
			fresh: release{Total: counts{Requests: 20, Errors: 1, ClientErrors: 2, Foreign: 3, Canceled: 4}}, baseline: release{Total: failures(2)},
		},
		"20 of 20 requests failed, without machines that already had errors (before the switch: 5 of 5 requests failed)": {
			fresh: release{Total: failures(20), Before: failures(5), BrokenBefore: failures(1)}, baseline: release{Total: failures(1)},
		},
	} {
		if got := r.String(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestWarmUpBeginsAgainWhenOverATenthMoreMachinesSwitch(t *testing.T) {
	for machines, want := range map[int]bool{110: false, 111: true} {
		c, began := newComparison(rules{}), time.Unix(1e9, 0)
		c.observe(&reading{fresh: starling.ReleaseTraffic{Machines: 100}}, time.Minute, began)
		c.observe(&reading{fresh: starling.ReleaseTraffic{Machines: machines}}, time.Minute, began.Add(time.Minute))
		if c.warming != want {
			t.Errorf("100 and then %d machines: warming is %t", machines, c.warming)
		}
	}
}
