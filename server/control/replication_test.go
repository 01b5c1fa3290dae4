package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReplicationEstimate(t *testing.T) {
	const pastSeconds, rolloutSeconds = 200, 600
	for name, tt := range map[string]struct {
		gate    starling.Gate
		rates   map[string]int64 // MB/s by "from>to"
		seconds int64
		warning string
	}{
		"no measurements":          {seconds: pastSeconds},
		"slowest region decides":   {rates: map[string]int64{"us>eu": 200, "us>ap": 100}, seconds: 100},
		"one region unmeasured":    {rates: map[string]int64{"us>eu": 200}, seconds: pastSeconds},
		"sources add up":           {rates: map[string]int64{"us>eu": 100, "us>ap": 1, "eu>ap": 19}, seconds: 500},
		"unrelated source":         {rates: map[string]int64{"us>eu": 100, "us>ap": 10, "sa>ap": 90}, seconds: 1000},
		"origin is the bottleneck": {rates: map[string]int64{"us>eu": 1, "us>ap": 1, "eu>ap": 99, "ap>eu": 99}, seconds: 5000, warning: "30m cannot be met"},
		"no time for the rollout":  {rates: map[string]int64{"us>eu": 8}, seconds: 1250, warning: "whole deployment about 30m50s"},
		"quorum":                   {gate: starling.GateQuorum, rates: map[string]int64{"us>eu": 100, "us>ap": 1}, seconds: 100, warning: "region ap needs about 2h46m40s"},
	} {
		t.Run(name, func(t *testing.T) {
			r := Replication{Missing: map[string]int64{"us": 0, "eu": 10e9, "ap": 10e9}}
			for pair, rate := range tt.rates {
				from, to, _ := strings.Cut(pair, ">")
				r.Links = append(r.Links, starling.RegionLink{From: from, To: to, BytesPerSecond: rate * 1e6})
			}
			d := &starling.Deployment{Phase: starling.PhaseReplicating, Regions: []starling.Placing{{Name: "ap"}, {Name: "eu"}, {Name: "us"}}}
			d.Spec.Deploy.Strategy.Gate = tt.gate
			p := &starling.Plan{TotalMS: (pastSeconds + rolloutSeconds) * 1000, Stages: []starling.StageEstimate{
				{Stage: starling.StageReplicate, MS: pastSeconds * 1000, Basis: "app"},
				{Stage: starling.StageRollout, MS: rolloutSeconds * 1000, Basis: "app"},
			}}
			r.Estimate(d, p, 30*time.Minute)
			if p.Stages[0].MS != tt.seconds*1000 || p.TotalMS != (tt.seconds+rolloutSeconds)*1000 {
				t.Errorf("got %+v of %d ms, want %d s", p.Stages[0], p.TotalMS, tt.seconds)
			}
			if got := strings.Join(p.Warnings, "\n"); (got == "") != (tt.warning == "") || !strings.Contains(got, tt.warning) {
				t.Errorf("got warnings %q, want %q", got, tt.warning)
			}
			if slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Placed }) {
				t.Error("the deployment was modified")
			}
		})
	}
}

func TestLinksIntoRegionsComeFromOwnCachesAndOthersDirectories(t *testing.T) {
	w := newWorld(t, 0)
	w.onCache = func(r *rpc.CacheReport) { r.Links = []rpc.CacheLink{{From: "west", BytesPerSecond: 100}} }
	w.settle()
	want := []starling.RegionLink{{From: "west", To: "east", BytesPerSecond: 100}, {From: "east", To: "west", BytesPerSecond: 200}}
	w.leader.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "west", Links: want[1:]}}, 0, w.Now)
	if got := w.leader.LinksInto([]starling.Placing{{Name: "east"}, {Name: "unknown"}, {Name: "west"}}, w.Now); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
