package control

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLinksOfCachesAreMerged(t *testing.T) {
	b, now := newCacheBoard(), time.Unix(1, 0)
	var caches []starling.Node
	for i, l := range []rpc.CacheLink{
		{From: "us", RTT: 150 * time.Millisecond, Loss: 0.5, BytesPerSecond: 10, Bytes: 1, Connections: 8, Active: true},
		{From: "us", RTT: 170 * time.Millisecond, BytesPerSecond: 20, Bytes: 2, Connections: 4, Active: true},
		{From: "us", BytesPerSecond: 40, Bytes: 4},
	} {
		name := fmt.Sprint("c", i)
		caches = append(caches, starling.Node{Name: name, Addr: name, Alive: true, Roles: []starling.Role{starling.RoleCache}})
		b.setMembers(caches)
		if err := b.Record(rpc.CacheReport{Name: name, Links: []rpc.CacheLink{l, l, {From: "eu"}}}, now); err != nil {
			t.Fatal(err)
		}
	}
	want := starling.RegionLink{From: "us", To: "eu", RTTMS: 160, Loss: 0.25, BytesPerSecond: 30, Bytes: 7, Connections: 12, Active: true}
	check := func(when string) {
		t.Helper()
		if got := b.Links("eu", now); len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	check("during a transfer")
	now = now.Add(linkActiveFor)
	want.Active, want.BytesPerSecond = false, 70
	check("without recent reports")
	caches[2].Alive = false
	b.setMembers(caches)
	want.Bytes, want.BytesPerSecond = 3, 30
	check("after a cache failed")
}

func TestLinksOfOtherRegionsAreBounded(t *testing.T) {
	links := []starling.RegionLink{{From: "not a name"}, {From: "us", To: "ap", RTTMS: -1, Loss: 7, BytesPerSecond: math.MaxInt64, Bytes: -1, Connections: -1}}
	for i := range 1000 {
		links = append(links, starling.RegionLink{From: fmt.Sprint("r", i)})
	}
	d, now := NewDirectories(), time.Unix(1, 0)
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Links: links}}, now)
	want := starling.RegionLink{From: "us", To: "eu", Loss: 1, BytesPerSecond: maxLinkBytesPerSecond}
	if st, _ := d.Status("eu", now); len(st.Links) != maxLinksPerRegion-1 || st.Links[0] != want {
		t.Errorf("got %+v", st.Links)
	}
	if st, _ := d.Status("eu", now.Add(RegionSeenWithin)); len(st.Links) > 0 {
		t.Errorf("a silent region still has %d links", len(st.Links))
	}
}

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
