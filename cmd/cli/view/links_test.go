package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyPrintsLinks(t *testing.T) {
	out := piped.Why(&starling.Why{Links: []starling.RegionLink{
		{From: "us", To: "eu", RTTMS: 160, Loss: 0.001, BytesPerSecond: 250e6, Connections: 32, Active: true},
		{From: "us", To: "ap"},
	}})
	want := "us→eu 160.0 ms 0.10 % 2.00 Gbit/s 32 active us→ap - - - 0 idle"
	if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("want %q, got:\n%s", want, out)
	}
}

func TestLinksShowOnlyWhatWasMeasured(t *testing.T) {
	wantText(t, piped.Links(nil), "")
	wantRows(t, piped.Links([]starling.RegionLink{{From: "eu", To: "us"}, {From: "us", To: "eu", RTTMS: 0.5, Loss: 0.0125, BytesPerSecond: 1, Connections: 2, Active: true}}),
		"", "LINK|ROUND TRIP|LOSS|THROUGHPUT|CONNECTIONS|NOW", "eu→us|-|-|-|0|idle", "us→eu|0.5 ms|1.25 %|"+units.FormatRate(1)+"|2|active")
}
