package neighbours

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestLinksOfOtherRegionsAreBounded(t *testing.T) {
	links := []starling.RegionLink{{From: "not a name"}, {From: "us", To: "ap", RTTMS: -1, Loss: 7, BytesPerSecond: math.MaxInt64, Bytes: -1, Connections: -1}}
	for i := range 1000 {
		links = append(links, starling.RegionLink{From: fmt.Sprint("r", i)})
	}
	d, now := NewDirectories(), time.Unix(1, 0)
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Links: links}}, now)
	want := starling.RegionLink{From: "us", To: "eu", Loss: 1, BytesPerSecond: bounds.MaxLinkBytesPerSecond}
	if st, _ := d.Status("eu", now); len(st.Links) != bounds.MaxLinksPerRegion-1 || st.Links[0] != want {
		t.Errorf("got %+v", st.Links)
	}
	if st, _ := d.Status("eu", now.Add(bounds.RegionSeenWithin)); len(st.Links) > 0 {
		t.Errorf("a silent region still has %d links", len(st.Links))
	}
}

var start = time.Unix(1e9, 0)

// told returns directories that have learnt one directory of the region "eu" at start.
func told(dir rpc.Directory) *Directories {
	d := NewDirectories()
	dir.Region = "eu"
	d.Learn(rpc.MirrorBatch{Directory: dir}, start)
	return d
}

func TestNodesOfOtherRegionsAreBounded(t *testing.T) {
	many := slices.Repeat([]starling.Node{{Alive: true}}, 300)
	if st, _ := told(rpc.Directory{Servers: many, Caches: many}).Status("eu", start); st.ServersAlive != 32 || st.Caches != 256 {
		t.Errorf("%d servers, %d caches", st.ServersAlive, st.Caches)
	}
}

func TestChangedServersAreLearnt(t *testing.T) {
	server := teststate.Node("eu", "s1", starling.RoleServer)
	for name, change := range map[string]func(*starling.Node){
		"address": func(n *starling.Node) { n.Addr = "moved:7471" },
		"roles":   func(n *starling.Node) { n.Roles = nil },
	} {
		d, changed := told(rpc.Directory{Servers: []starling.Node{server}}), server
		before := d.At()
		change(&changed)
		d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Servers: []starling.Node{changed}}}, start)
		if got := d.Servers("eu"); d.At() == before || !slices.Equal(got, []string{changed.Addr}) {
			t.Errorf("%s: servers %v, version %d after %d", name, got, d.At(), before)
		}
	}
}

func TestCountsInTheStatus(t *testing.T) {
	const unknown = -1
	for name, c := range map[string]struct {
		told             rpc.Directory
		silent           time.Duration
		machines, broken int
	}{
		"as told":                     {told: rpc.Directory{Machines: 3, Broken: 2}, machines: 3, broken: 2},
		"never negative":              {told: rpc.Directory{Machines: -3, Broken: -2}},
		"silent, with machines":       {told: rpc.Directory{Machines: 3, Broken: 2}, silent: 10 * time.Second, machines: 3},
		"silent, without any machine": {silent: 10 * time.Second, machines: unknown},
	} {
		if st, _ := told(c.told).Status("eu", start.Add(c.silent)); st.Machines != c.machines || st.Broken != c.broken {
			t.Errorf("%s: %d machines, %d broken", name, st.Machines, st.Broken)
		}
	}
}

func TestIdleWorkersCountForTenSeconds(t *testing.T) {
	d := told(rpc.Directory{IdleWorkers: 2})
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "busy"}}, start)
	if got := d.IdleWorkers(start.Add(10*time.Second - 1)); !maps.Equal(got, map[string]int{"eu": 2}) {
		t.Errorf("idle: %v", got)
	}
	if got := d.IdleWorkers(start.Add(10 * time.Second)); len(got) > 0 {
		t.Errorf("idle in a silent region: %v", got)
	}
}

func TestAStallOfTheLeaderIsNotARegionsSilence(t *testing.T) {
	d, later := NewDirectories(), start.Add(time.Minute)
	tellDrafts(d, start, draft(5, 1))
	d.Stalled(later, time.Minute)
	st, _ := d.Status("eu", later)
	if tellDrafts(d, later); !st.Seen || len(d.Drafts()) != 1 {
		t.Errorf("seen: %t, drafts: %v", st.Seen, d.Drafts())
	}
}

func TestBatchDelayGrowsWithTheRoundTrip(t *testing.T) {
	d := NewDirectories()
	d.Measured("near", "", 80*time.Millisecond)
	d.Measured("far", "", time.Second)
	for region, want := range map[string]time.Duration{"near": 10 * time.Millisecond, "far": 25 * time.Millisecond, "unknown": 0} {
		if got := d.BatchDelay(region); got != want {
			t.Errorf("%s: %s, want %s", region, got, want)
		}
	}
}
