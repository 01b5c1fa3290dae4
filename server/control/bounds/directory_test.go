package bounds

import (
	"fmt"
	"math"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARegionTellsOf64AilmentsWithThreeSamplesEach(t *testing.T) {
	sent := starling.Ailment{Region: "us", Machines: 2, Targets: 3, Samples: make([]starling.FailureSample, 4)}
	want := starling.Ailment{Region: "eu", Machines: 2, Targets: 3, Samples: repeat(starling.FailureSample{Region: "eu"}, 3)}
	equal(t, "too many", Ailments(repeat(sent, 65), "eu"), repeat(want, 64))
	equal(t, "negative counts", Ailments([]starling.Ailment{{Machines: -1, Targets: -1}}, "eu"), []starling.Ailment{{Region: "eu"}})
}

func TestARegionTellsOfEightWarningsOfSixteenKinds(t *testing.T) {
	var sent, want []starling.Warning
	for round := range 9 {
		for kind := range 17 {
			w := starling.Warning{Kind: starling.WarningKind(fmt.Sprint("kind", kind)), Subject: fmt.Sprint(round), Text: "text", Hint: "hint"}
			sent = append(sent, w)
			if w.Region = "eu"; round < 8 && kind < 16 {
				want = append(want, w)
			}
		}
	}
	equal(t, "warnings", Warnings(sent, "eu"), want)
}

func TestWarningsThatMayNamePrivateAppsAreNotTold(t *testing.T) {
	equal(t, "warnings", Warnings([]starling.Warning{{Kind: starling.WarningJob}, {Kind: starling.WarningPush}, {Kind: starling.WarningNotification}}, "eu"), nil)
}

func TestARegionTellsOfTwentyBrokenMachines(t *testing.T) {
	sent := starling.BrokenNode{Node: "m1", Region: "us", Role: starling.RoleMachine, Fault: starling.FaultDiskFull, Detail: "detail"}
	want := sent
	want.Region = "eu"
	equal(t, "one", BrokenSamples(repeat(sent, 1), "eu"), repeat(want, 1))
	equal(t, "too many", BrokenSamples(repeat(sent, 21), "eu"), repeat(want, 20))
}

func TestLinksAreClampedAndThoseWithABadSourceDropped(t *testing.T) {
	usual := starling.RegionLink{From: "usual", To: "eu", RTTMS: 80, Loss: 0.01, BytesPerSecond: 1000, Bytes: 5000, Connections: 2}
	equal(t, "links", Links([]starling.RegionLink{
		usual, {From: "usual"}, {From: "eu"}, {From: "No!"},
		{From: "low", To: "us", RTTMS: -1, Loss: -1, BytesPerSecond: -1, Bytes: -1, Connections: -1},
		{From: "high", RTTMS: 1e9, Loss: 2, BytesPerSecond: math.MaxInt64, Bytes: math.MaxInt64, Connections: math.MaxInt32},
	}, "eu"), []starling.RegionLink{
		usual, {From: "low", To: "eu"},
		{From: "high", To: "eu", RTTMS: 60_000, Loss: 1, BytesPerSecond: 1 << 40, Bytes: 1 << 53, Connections: 1 << 20},
	})
}

func TestARegionHas64Links(t *testing.T) {
	var links []starling.RegionLink
	for i := range 65 {
		links = append(links, starling.RegionLink{From: fmt.Sprint("r", i)})
	}
	equal(t, "links", len(Links(links, "eu")), 64)
}
