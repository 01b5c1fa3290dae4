package server_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// A submission waits for a leader, and again when its server has lost the lead meanwhile.
func TestSubmitWaitsForALeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.NewBench(t, "us", nil)
		b.App("web", nil)
		b.Raft.Lead(false)
		time.AfterFunc(9*time.Second, func() {
			b.Raft.Lead(true)
			b.Elect()
		})
		api := httpapi.New(httpapi.Config{Services: b.Server.Services()})
		submit := func() *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			api.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/deployments", strings.NewReader(`{"app":"web","sha":"`+strings.Repeat("ab", 20)+`"}`)))
			return w
		}
		began := time.Now()
		if w := submit(); w.Code != http.StatusCreated || time.Since(began) != 9*time.Second {
			t.Errorf("after %s: %d %s", time.Since(began), w.Code, w.Body)
		}
		b.Raft.Lead(false)
		b.Server.Replica.SetTerm(nil)
		began = time.Now()
		if w := submit(); w.Code != http.StatusServiceUnavailable || time.Since(began) != route.LeaderTimeout {
			t.Errorf("without a leader, after %s: %d %s", time.Since(began), w.Code, w.Body)
		}
	})
}

func TestArtifactPush(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Elect()
	ctx := t.Context()
	data := []byte("hello")
	chunk := starling.DigestOf(data)
	m := starling.Manifest{
		Version: starling.ManifestVersion, Chunker: "test",
		Files:  []starling.File{{Path: "a", Kind: starling.KindFile, Mode: 0o644, Size: 10}},
		Chunks: []starling.Chunk{{Digest: chunk, Size: 5}, {Digest: chunk, Size: 5}},
	}
	manifest, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if missing, err := b.Server.Artifacts.MissingChunks(ctx, []starling.Digest{chunk}); err != nil || len(missing) != 1 {
		t.Fatal(missing, err)
	}
	if _, err := b.Server.Artifacts.RegisterArtifact(ctx, "ann", "", "web", manifest); !starling.IsInvalid(err) {
		t.Errorf("registered without its chunks: %v", err)
	}
	if err := b.Server.Artifacts.PutChunk(ctx, chunk, []byte("hellO")); !errors.Is(err, starling.ErrCorrupt) {
		t.Errorf("wrong bytes: %v", err)
	}
	if err := b.Server.Artifacts.PutChunk(ctx, chunk, make([]byte, starling.MaxChunkBytes+1)); !starling.IsInvalid(err) {
		t.Errorf("too many bytes: %v", err)
	}
	if err := b.Server.Artifacts.PutChunk(ctx, chunk, data); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Server.Artifacts.RegisterArtifact(ctx, "ann", "", "nope", manifest); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("for an unknown app: %v", err)
	}
	if _, err := b.Server.Artifacts.RegisterArtifact(ctx, "ann", "", "", manifest[:20]); !starling.IsInvalid(err) {
		t.Errorf("truncated: %v", err)
	}
	a, err := b.Server.Artifacts.RegisterArtifact(ctx, "ann", "", "web", manifest)
	if err != nil || a.Digest != starling.DigestOf(manifest) || a.Bytes != 10 || a.Files != 1 || a.Chunks != 2 || a.Actor != "ann" {
		t.Fatalf("%+v, %v", a, err)
	}
	if got, err := b.Server.Artifacts.Manifest(ctx, a.Digest); err != nil || !bytes.Equal(got, manifest) {
		t.Errorf("manifest %q, %v", got, err)
	}
	if got, err := b.Server.Artifacts.Chunk(ctx, chunk); err != nil || !bytes.Equal(got, data) {
		t.Errorf("chunk %q, %v", got, err)
	}
	b.Blobs.Manifests[a.Digest] = []byte(`{"payload":"aGk="}`)
	if _, err := b.Server.Artifacts.Manifest(ctx, a.Digest); !errors.Is(err, starling.ErrCorrupt) {
		t.Errorf("another's manifest: %v", err)
	}
	if len(b.Server.Artifacts.Artifacts()) != 1 {
		t.Error("artifacts are not listed")
	}
}

func TestLiveDeployment(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	term := servertest.ToStaging(t, b, nil, "eu")
	b.Abroad(term, "eu", false, starling.Counts{Target: 5, Staged: 1})
	b.Look(term)
	d, ok := b.Server.Replica.Deployment("d1")
	if !ok || d.Machines.Target != 8 || d.Machines.Staged != 1 {
		t.Errorf("live counts %+v", d.Machines)
	}
	if d.Regions[0].Name != "eu" || d.Regions[0].ChunksDone != 3 || d.Regions[0].Placed {
		t.Errorf("live placing %+v", d.Regions)
	}
	if kept := b.Deployment("d1"); kept.Machines.Target != 0 {
		t.Errorf("the record was changed: %+v", kept.Machines)
	}
	if _, ok := b.Server.Replica.Deployment("nope"); ok {
		t.Error("found what is not there")
	}
}

func TestClusterViews(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}} },
		append(servertest.MachineNodes("us", 2), servertest.Node("us", "c1", starling.RoleCache), servertest.Node("us", "w1", starling.RoleWorker))...)
	b.App("web", nil)
	b.Submit("d1", "web", b.Artifact("v1"))
	term := b.Elect()
	b.Look(term)
	b.Report(term, "web", starling.MachineFailed, "m0")
	n := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{})
	if len(n) != 5 || n[1].Name != "m0" || !n[1].Alive || n[1].Problem != "web: because of m0" {
		t.Errorf("nodes: %+v", n)
	}
	l := b.Server.Replica.Leader()
	if !l.Self || l.Name != "s1" || l.Region != "us" || l.Index == 0 {
		t.Errorf("leader: %+v", l)
	}
	rs := b.Server.Status.RegionStatuses()
	if len(rs) != 2 || rs[0].Machines != 2 || rs[0].Caches != 1 || rs[0].Workers != 1 || rs[0].Leader != "s1" || !rs[0].Seen {
		t.Errorf("own region: %+v", rs)
	}
	if rs[1].Name != "eu" || rs[1].Machines != -1 || rs[1].Seen || len(rs[1].Servers) != 1 {
		t.Errorf("the other region: %+v", rs[1])
	}
	b.Server.Replica.SetTerm(nil) // a follower has the roster, but no reports
	if n := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{}); len(n) != 5 || n[1].Name != "m0" || n[1].Running != nil || n[1].Problem != "" {
		t.Errorf("a follower's nodes: %+v", n)
	}
}

func TestOperator(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	ctx := t.Context()
	if p, err := b.Server.Operator.RaftPeers(); err != nil || len(p) != 1 {
		t.Error(p, err)
	}
	if err := b.Server.Operator.RemovePeer(ctx, "ann", "s3"); err != nil || len(b.Raft.Removed) != 1 {
		t.Error(err)
	}
	if n, err := b.Server.Operator.JoinServers(ctx, []string{"a:1", "b:2"}); n != 2 || err != nil {
		t.Error(n, err)
	}
	if _, err := b.Server.Operator.JoinServers(ctx, nil); !starling.IsInvalid(err) {
		t.Error(err)
	}
	if err := b.Server.Operator.ForceLeave(ctx, "m7"); err != nil || len(b.Members.Left) != 1 {
		t.Error(err)
	}
	if err := b.Server.Operator.ForceLeave(ctx, "../m7"); !starling.IsInvalid(err) {
		t.Error(err)
	}
	if err := b.Server.Operator.TransferLeadership(ctx, "ann", ""); err != nil || b.Raft.IsLeader() {
		t.Error(err)
	}
}

func TestEventsAndIndex(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.App("web", nil)
	at := b.FSM.View().Index()
	got := make(chan uint64, 1)
	go func() { got <- b.Server.Replica.WaitIndex(context.Background(), at) }()
	b.App("other", nil)
	if i := <-got; i <= at {
		t.Errorf("index %d is not above %d", i, at)
	}
	if e, gap := b.Server.Replica.EventsAfter(0, 0, 1); len(e) != 1 || gap || e[0].App != "web" {
		t.Errorf("events %+v, %t", e, gap)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if i := b.Server.Replica.WaitIndex(ctx, 1<<40); i == 0 {
		t.Error("no index after giving up")
	}
}

func TestMetrics(t *testing.T) {
	reg := prometheus.NewPedanticRegistry()
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Metrics = reg })
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	b.Submit("d2", "web", starling.Digest{})
	b.Elect()
	b.Clock.Advance(90 * time.Second)
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "d2", starling.ActionCancel, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			name := f.GetName()
			for _, l := range m.Label {
				name += "/" + l.GetValue()
			}
			got[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	for name, want := range map[string]float64{
		"starling_oldest_nonterminal_seconds":        90,
		"starling_deployments/queued":                1,
		"starling_deployments/building":              0,
		"starling_deployments_ended_total/cancelled": 1,
		"starling_leader":                            1,
		"starling_server_failure_tolerance":          1,
	} {
		if got[name] != want {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
}

func TestConfigIsChecked(t *testing.T) {
	if _, err := server.New(server.Config{}); err == nil {
		t.Error("an empty config was accepted")
	}
	for name, change := range map[string]func(*server.Config){
		"region": func(c *server.Config) { c.Region = "US" }, "name": func(c *server.Config) { c.Name = "" },
		"regions": func(c *server.Config) { c.Regions = map[string][]string{"../x": nil} }, "replicas": func(c *server.Config) { c.Replicas = -1 },
	} {
		b := servertest.NewBench(t, "us", nil)
		cfg := b.Config
		change(&cfg)
		if _, err := server.New(cfg); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
