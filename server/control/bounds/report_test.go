package bounds

import (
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
