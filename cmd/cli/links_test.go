package cli

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyPrintsLinks(t *testing.T) {
	var out strings.Builder
	err := printWhy(&out, &starling.Why{Links: []starling.RegionLink{
		{From: "us", To: "eu", RTTMS: 160, Loss: 0.001, BytesPerSecond: 250e6, Connections: 32, Active: true},
		{From: "us", To: "ap"},
	}})
	want := "us→eu 160.0 ms 0.10 % 2.00 Gbit/s 32 active us→ap - - - 0 idle"
	if err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("want %q, got %v:\n%s", want, err, &out)
	}
}
