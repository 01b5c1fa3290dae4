package soak

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
)

func TestVerdictComparesTheLastWindowWithTheSecond(t *testing.T) {
	for last, passes := range map[float64]bool{109: true, 111: false} {
		r := newResult(10)
		for round, value := range []float64{1, 1, 90, 110, 500, 500, 500, 500, last, last} {
			r.add("memory", round, value)
		}
		if err := r.verdict(); (err == nil) != passes || r.Series["memory"].Ratio != last/100 {
			t.Errorf("%+v: %v", r.Series["memory"], err)
		}
		for _, judge := range []bool{false, true} {
			misses := judge && !passes
			if out := r.outcome(judge); out.Broken != nil || (len(out.Missed) == 1) != misses || (out.MissError != nil) != misses {
				t.Errorf("%v, judged %t: %+v", last, judge, out)
			}
		}
	}
}

func TestWrongFilesAreNoticed(t *testing.T) {
	m := &devcluster.Proc{Config: filepath.Join(t.TempDir(), "agent.hcl")}
	a := app{machines: []*devcluster.Proc{m}, current: "v1"}
	if a.checkMachines() == nil {
		t.Error("a machine without the release passes")
	}
	dir := filepath.Join(m.DataDir(), "machine", "apps", a.name(), "current")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "content"), content("v1"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, a.current = range []string{"v1", "v2", ""} {
		if err := a.checkMachines(); (err == nil) != (a.current == "v1") {
			t.Errorf("expecting %q: %v", a.current, err)
		}
	}
}
