package bounds

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestNamesInRegionReportsAreChecked(t *testing.T) {
	r := starling.RegionReport{Region: "eu"}
	for i := range 20 {
		r.Counts.Distrusted = append(r.Counts.Distrusted, starling.Accused{Node: "m1", Region: "us", Reason: "x\n", By: "m2", Accusers: i % 2})
		r.Counts.Slowest = append(r.Counts.Slowest, starling.SlowMachine{Node: "m1", Region: "us", FetchMS: int64(1 - i%2*2)})
	}
	r.Counts.Distrusted[1].By = "\x1b"
	r.Counts.Slowest[0].Bound = "No!"
	if err := CheckReport(&r); err != nil {
		t.Fatal(err)
	}
	d, s := r.Counts.Distrusted, r.Counts.Slowest
	if len(d) != 3 || d[0].Region != "eu" || d[0].Reason != "x" || len(s) != 2 || s[0].Region != "eu" {
		t.Errorf("%+v, %+v", d, s)
	}
}

func text(bytes int) string { return strings.Repeat("x", bytes) }

func repeat[T any](v T, n int) []T { return slices.Repeat([]T{v}, n) }

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

func TestAReportAtAllLimitsIsAccepted(t *testing.T) {
	names := repeat(text(128), 20)
	r := starling.RegionReport{
		Counts: starling.Counts{Target: math.MaxInt32}, Progress: make(starling.Progress, 256), Fetch: starling.Durations{math.MaxInt32}, Awaited: names,
		Faults: repeat(starling.FaultGroup{Fault: starling.NodeFault(text(128)), Machines: math.MaxInt32, Target: math.MaxInt32, Names: names}, 64),
		Pools:  repeat(starling.WavePool{Zone: text(128), Processes: text(1000), Live: math.MaxInt32, Selected: 2, Suspected: 1}, 32),
	}
	r.Pools[0].Next = repeat(starling.CutoffAll.Limit()-1, 256)
	if err := CheckReport(&r); err != nil {
		t.Error(err)
	}
}

func TestAReportBeyondALimitIsRefused(t *testing.T) {
	type (
		faults = []starling.FaultGroup
		pools  = []starling.WavePool
	)
	for name, r := range map[string]starling.RegionReport{
		"negative chunks done":          {Placing: starling.Placing{ChunksDone: -1}},
		"negative chunks in all":        {Placing: starling.Placing{ChunksTotal: -1}},
		"negative bytes":                {Bytes: starling.Bytes{WAN: -1}},
		"negative early bytes":          {Marks: starling.RegionMarks{EarlyBytes: -1}},
		"negative machines":             {Counts: starling.Counts{Healthy: -1}},
		"too many machines":             {Counts: starling.Counts{Target: math.MaxInt32 + 1}},
		"too many buckets":              {Progress: make(starling.Progress, 257)},
		"a negative bucket":             {Progress: starling.Progress{-1}},
		"too large a bucket":            {Fetch: starling.Durations{math.MaxInt32 + 1}},
		"too many awaited":              {Awaited: make([]string, 21)},
		"too many faults":               {Faults: make(faults, 65)},
		"a long fault":                  {Faults: faults{{Fault: starling.NodeFault(text(129))}}},
		"a long name in a fault":        {Faults: faults{{Names: []string{text(129)}}}},
		"a negative part of a fault":    {Faults: faults{{Down: -1}}},
		"more targets than machines":    {Faults: faults{{Machines: 1, Target: 1, Leaving: starling.Leaving{Target: 1}}}},
		"too many machines in a fault":  {Faults: faults{{Machines: math.MaxInt32 + 1}}},
		"too many pools":                {Pools: make(pools, 33)},
		"more selected than live":       {Pools: pools{{Live: 1, Selected: 2}}},
		"too many ranks":                {Pools: pools{{Next: make([]starling.Rank, 257)}}},
		"descending ranks":              {Pools: pools{{Next: []starling.Rank{2, 1}}}},
		"a rank that no cutoff selects": {Pools: pools{{Next: []starling.Rank{starling.CutoffAll.Limit()}}}},
		"a long zone":                   {Pools: pools{{Zone: text(129)}}},
		"a long set of processes":       {Pools: pools{{Processes: text(1001)}}},
	} {
		if err := CheckReport(&r); !errors.As(err, new(*starling.FieldError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhatOnlyDescribesMachinesIsCorrected(t *testing.T) {
	type (
		report  = starling.RegionReport
		counts  = starling.Counts
		samples = []starling.FailureSample
	)
	for name, c := range map[string]struct{ sent, want report }{
		"five samples are kept": {
			report{Counts: counts{Samples: repeat(starling.FailureSample{Region: "us"}, 6)}}, report{Counts: counts{Samples: repeat(starling.FailureSample{Region: "eu"}, 5)}},
		},
		"only the home counts broken machines": {report{Counts: counts{Broken: 1, BrokenSamples: []starling.BrokenNode{{}}}}, report{}},
		"the first five absent machines are checked": {
			report{Counts: counts{AbsentSamples: append([]starling.MachineName{{Node: "No!"}}, repeat(starling.MachineName{Node: "m1"}, 5)...)}},
			report{Counts: counts{AbsentSamples: repeat(starling.MachineName{Node: "m1", Region: "eu"}, 4)}},
		},
		"slow machines need a valid name": {
			report{Counts: counts{Slowest: []starling.SlowMachine{{Node: "No!"}, {Node: "m1", Bound: starling.BoundDisk}}}},
			report{Counts: counts{Slowest: []starling.SlowMachine{{Node: "m1", Region: "eu", Bound: starling.BoundDisk}}}},
		},
		"so do distrusted ones": {
			report{Counts: counts{Distrusted: []starling.Accused{{Node: "No!", By: "m2", Accusers: 1}}}}, report{Counts: counts{Distrusted: []starling.Accused{}}},
		},
		"ailing machines get the region": {
			report{Ailing: &starling.Ailing{Machines: 2, Samples: samples{{}}}}, report{Ailing: &starling.Ailing{Machines: 2, Samples: samples{{Region: "eu"}}}},
		},
		"their number is not negative": {report{Ailing: &starling.Ailing{Machines: -1}}, report{Ailing: &starling.Ailing{}}},
		"the first four remarks are checked": {
			report{Remarks: []starling.RemarkGroup{{Machines: 0}, {Machines: 1}, {Machines: math.MaxInt32}, {Machines: math.MaxInt32 + 1}, {Machines: 5}}},
			report{Remarks: []starling.RemarkGroup{{Machines: 1, Region: "eu"}, {Machines: math.MaxInt32, Region: "eu"}}},
		},
		"impossible measurements are dropped": {
			report{Traffic: &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Crashed: -1}}}, Stability: starling.Stability{Crashed: -1}}, report{},
		},
	} {
		c.sent.Region, c.want.Region = "eu", "eu"
		if err := CheckReport(&c.sent); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		equal(t, name, c.sent, c.want)
	}
}

func TestTextsInAReportAreClipped(t *testing.T) {
	long := text(5000)
	r := starling.RegionReport{
		Upgrades: starling.MemberUpgrades{Waiting: long, Failed: long},
		Counts:   starling.Counts{Samples: []starling.FailureSample{{Node: long, Reason: long, Cause: starling.Cause(long), Fault: starling.NodeFault(long)}}},
		Remarks:  []starling.RemarkGroup{{Machines: 1, Node: long, Text: long, Cause: starling.Cause(long)}},
	}
	if err := CheckReport(&r); err != nil {
		t.Fatal(err)
	}
	s, remark := r.Counts.Samples[0], r.Remarks[0]
	equal(t, "bytes of upgrades", []int{len(r.Upgrades.Waiting), len(r.Upgrades.Failed)}, []int{2048, 2048})
	equal(t, "bytes of a sample", []int{len(s.Node), len(s.Reason), len(s.Cause), len(s.Fault)}, []int{63, 2048, 32, 32})
	equal(t, "bytes of a remark", []int{len(remark.Node), len(remark.Text), len(remark.Cause)}, []int{63, 600, 32})
}
