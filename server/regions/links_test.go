package regions_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A cache's measurement reaches its leader's metrics, and another region's API, plan and why.
func TestLinkMeasurementsReachOperators(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cache := servertest.Node("eu", "c1", starling.RoleCache)
		us := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu-s1"}} }, servertest.Node("us", "c1", starling.RoleCache))
		registry := prometheus.NewPedanticRegistry()
		eu := servertest.NewBench(t, "eu", func(c *server.Config) { c.Metrics = registry }, cache)
		home := us.Elect()
		eu.Look(eu.Elect())
		us.App("web", nil)
		art := starling.DigestOf([]byte("large"))
		us.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: art, Bytes: 10e9, Files: 1, Chunks: 10_000}})
		planAt := func(bytesPerSecond int64) *starling.Plan {
			check(servertest.ClientOf(eu.Server, cache).ReportCache(t.Context(), rpc.CacheReport{Name: "c1", Links: []rpc.CacheLink{
				{From: "us", RTT: 160 * time.Millisecond, Loss: 0.001, BytesPerSecond: bytesPerSecond, Connections: 32, Active: true},
			}}))
			_, err := us.Server.Regions.PullOnce(t.Context(), home, "eu", servertest.ClientOf(eu.Server, servertest.Node("us", "s1", starling.RoleServer)), 0)
			check(err)
			p, err := us.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", Artifact: art})
			check(err)
			return p
		}

		writes := us.FSM.View().Index() + eu.FSM.View().Index()
		fast, slow := planAt(40e6), planAt(500e3)
		if us.FSM.View().Index()+eu.FSM.View().Index() != writes {
			t.Error("a measurement was written to Raft")
		}
		if fast.TotalMS != 250_000 || len(fast.Warnings) > 0 || fast.ID != slow.ID {
			t.Errorf("plan over a fast link: %+v", fast)
		}
		servertest.Contains(t, strings.Join(slow.Warnings, "\n"), "deadline in 30m cannot be met", "region eu needs about 5h33m20s", "4.0 Mbit/s")

		want := []starling.RegionLink{{From: "us", To: "eu", RTTMS: 160, Loss: 0.001, BytesPerSecond: 500e3, Connections: 32, Active: true}}
		for _, b := range []*servertest.Bench{us, eu} {
			if r, ok := b.Server.Status.Region("eu"); !ok || !slices.Equal(r.Links, want) {
				t.Errorf("region eu as %s sees it: %+v", b.Server.Replica.Region, r)
			}
		}
		wantLinkGauges(t, registry, map[string]float64{
			"round_trip_seconds": 0.16, "loss_ratio": 0.001, "throughput_bytes_per_second": 500e3, "connections": 32, "active": 1,
		})

		us.Submit("d1", "web", art, "eu")
		us.Look(home)
		goal, _ := us.FSM.View().Goal("web")
		check(rpc.RouteRegionReports.Send(t.Context(), servertest.ClientOf(us.Server, servertest.Node("eu", "s1", starling.RoleServer)), []starling.RegionReport{{
			Region: "eu", App: "web", Generation: goal.Generation, Revision: goal.Revision,
			Placing: starling.Placing{Name: "eu", ChunksDone: 8200, ChunksTotal: 10_000},
		}}))
		why, err := us.Server.Status.Why(t.Context(), "d1", "", "")
		check(err)
		if !slices.Equal(why.Links, want) {
			t.Errorf("links in why: %+v", why.Links)
		}
		servertest.Contains(t, strings.Join(why.Answer, "\n"), "4.0 Mbit/s from us (round trip 160.0 ms, loss 0.10 %)", "about 1h, but the deadline is in 30m")
		servertest.Contains(t, strings.Join(us.PlanOf("d1").Warnings, "\n"), "about 1h for 1800.0 MB")
	})
}

func wantLinkGauges(t *testing.T, registry prometheus.Gatherer, want map[string]float64) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		got[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
	}
	for name, v := range want {
		if name = "starling_link_" + name; got[name] != v {
			t.Errorf("%s is %v, want %v", name, got[name], v)
		}
	}
}
