package sim

import (
	"math"
	"testing"
	"time"
)

func TestSimRollout(t *testing.T) {
	cfg := SimConfig{Machines: 24, Bytes: 20_000}
	run := func() *SimResult {
		res, err := cfg.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	if res := run(); res.HealthyS != 0 {
		t.Errorf("healthy after %g s without waves", res.HealthyS)
	}
	cfg.Startup, cfg.Rollout = true, SimRollout{Waves: 2, Unpack: 5 * time.Second, Health: time.Second, Report: 300 * time.Millisecond}
	for regions, want := range map[int]float64{1: 7.9, 2: 7.9 + 3*0.16} {
		cfg.Regions = regions
		if res := run(); math.Abs(res.HealthyS-res.LastS-want) > 1e-6 {
			t.Errorf("%d regions: the rollout takes %g s, want %g", regions, res.HealthyS-res.LastS, want)
		}
	}
	if cfg.Rollout.Unpack = -1; cfg.Check() == nil {
		t.Error("a negative time is accepted")
	}
}
