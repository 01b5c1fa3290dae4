package view

import (
	"strings"
	"testing"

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
