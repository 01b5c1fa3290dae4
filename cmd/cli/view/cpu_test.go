package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCPUAdvice(t *testing.T) {
	for spent, want := range map[starling.BoundTime]bool{
		{Bound: starling.BoundCPU, MS: 9000}:     true,
		{Bound: starling.BoundCPU, MS: 300}:      false,
		{Bound: starling.BoundOwnLink, MS: 9000}: false,
	} {
		fleet := &starling.Why{Machines: starling.Counts{Slowest: []starling.SlowMachine{{Node: "m1", FetchMS: spent.MS, Bound: spent.Bound}}}}
		machine := &starling.Why{Account: &starling.Account{Node: "m1", TookMS: spent.MS, Time: []starling.BoundTime{spent}}}
		for _, got := range []string{CPUAdvice(fleet), CPUAdvice(machine)} {
			if (got != "") != want || strings.Contains(got, "on m1. `transport { tcp = true }`") != want {
				t.Errorf("%+v: %q", spent, got)
			}
		}
	}
}

func TestCPUAdviceBeginsAtTwoSeconds(t *testing.T) {
	y := &starling.Why{Machines: starling.Counts{Slowest: []starling.SlowMachine{
		{Node: "m1", FetchMS: 1999, Bound: starling.BoundCPU}, {Node: "m2", FetchMS: 2000, Bound: starling.BoundCPU},
	}}}
	wantParts(t, CPUAdvice(y), "CPU limited the download on m2. ")
}
