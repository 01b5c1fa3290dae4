package replicator

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	wanTestRate       = 4 << 20 // bytes per second
	wanTestChunkBytes = 256 << 10
	wanTestRTT        = 100 * time.Millisecond
	wireOverhead      = 1494.0 / 1413.0 // bytes that a blobcache.Limit counts for each byte of payload
)

// wanWorld has regions r0, r1, ... of one cache each, on virtual time. r0 is the origin.
type wanWorld struct {
	*world
	all    []*testRegion
	egress []*blobcache.Egress
	cut    atomic.Value // the regions between which no stream can be opened, as "r0 r2"
}

// delayedWrites adds a round trip to each request.
type delayedWrites struct {
	net.Conn
	cut func() bool
}

func (c delayedWrites) Write(p []byte) (int, error) {
	if time.Sleep(wanTestRTT); c.cut() {
		return 0, starling.ErrUnavailable
	}
	return c.Conn.Write(p)
}

func newWANWorld(t *testing.T, regions int) *wanWorld {
	w := &wanWorld{world: newWorld(t, false)}
	w.cut.Store("")
	for i := range regions {
		r := w.region(fmt.Sprint("r", i), 0)
		r.nodes = []starling.Node{cacheNode(r.name, r.name)}
		dial := w.Dialer(identity(r.name, r.name, starling.RoleCache))
		client := blobcache.NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			return delayedWrites{conn, func() bool {
				cut := w.cut.Load().(string)
				return strings.Contains(cut, addr) && strings.Contains(cut, r.name)
			}}, err
		})
		store, egress := blobcache.NewMemStore(1<<30), blobcache.NewEgress(0, 0)
		egress.SetCaches(1)
		replicator := New(Config{
			Name: r.name, Region: r.name, Store: store, Client: client, Control: r, Members: r.members, Changed: r.membersChanged,
			Verify: decodeUnsigned, Logger: quiet(), Path: func(string) (time.Duration, float64, int) { return wanTestRTT, 0, 1 },
		})
		server := blobcache.NewServer(blobcache.ServerConfig{Region: r.name, Source: store, Logger: quiet(), Upload: egress.Limit(), UploadTo: egress.LimitTo, Urgency: replicator.Urgency})
		w.serve(r.name, server)
		r.caches[r.name] = &testCache{store: store, server: server}
		done := make(chan error)
		go func() { done <- replicator.Run(t.Context()) }()
		t.Cleanup(func() {
			if err := <-done; err != nil {
				t.Error(err)
			}
			client.Close()
		})
		w.all, w.egress = append(w.all, r), append(w.egress, egress)
	}
	return w
}

// publish stores an artifact at the origin and has every region want it.
func (w *wanWorld) publish(t *testing.T, chunks, priority int) starling.Digest {
	store := w.all[0].caches["r0"].store
	m := starling.Manifest{Version: starling.ManifestVersion, Chunker: "test",
		Files: []starling.File{{Path: "a", Kind: starling.KindFile, Mode: 0o644, Size: int64(chunks) * wanTestChunkBytes}}}
	for i := range chunks {
		d, data := chunkOf(t, 1000*priority+i, wanTestChunkBytes)
		m.Chunks = append(m.Chunks, starling.Chunk{Digest: d, Size: len(data)})
		if err := store.Put(t.Context(), d, data); err != nil {
			t.Fatal(err)
		}
	}
	envelope, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	artifact := starling.DigestOf(envelope)
	if err := store.PutManifest(t.Context(), artifact, envelope); err != nil {
		t.Fatal(err)
	}
	for _, r := range w.all {
		want := rpc.Want{Artifact: artifact, Priority: priority}
		for i, other := range w.all {
			if other != r {
				want.Sources = append(want.Sources, rpc.Source{Region: other.name, Caches: other.members(), Origin: i == 0, Fetching: i > 0})
			}
		}
		r.want(append([]rpc.Want{want}, r.wants.Wants...)...)
	}
	return artifact
}

// await returns how many seconds it took until every region held the artifact.
func (w *wanWorld) await(t *testing.T, artifact starling.Digest) float64 {
	t.Helper()
	began := time.Now()
	for _, r := range w.all {
		for ; !r.complete(artifact); time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > 10*time.Minute {
				t.Fatalf("%s did not get the artifact: %s", r.name, r.problem(artifact))
			}
		}
	}
	return time.Since(began).Seconds()
}

func secondsAtTestRate(chunks int) float64 {
	return float64(chunks) * wanTestChunkBytes * wireOverhead / wanTestRate
}

func TestRegionsShareTheOriginsUplink(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		const chunks = 200
		w := newWANWorld(t, 5)
		w.egress[0].Set(0, wanTestRate)
		took := w.await(t, w.publish(t, chunks, 0))
		var copies float64
		for _, sent := range w.all[0].caches["r0"].server.Traffic() {
			copies += float64(sent.Chunks) / chunks
		}
		t.Logf("%.2f copies left the origin in %.1f s", copies, took)
		if copies > 1.5 || took > 1.5*secondsAtTestRate(chunks) {
			t.Error("want at most 1.5 copies, and the time that these take")
		}
	})
}

func TestSlowOrBrokenDirectPathIsBypassed(t *testing.T) {
	testenv.Integration(t)
	for name, cut := range map[string]string{"slow": "", "broken": "r0 r2"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const chunks = 120
				w := newWANWorld(t, 3)
				w.cut.Store(cut)
				w.egress[0].SetRegions(map[string]int64{"r1": wanTestRate, "r2": wanTestRate / 100})
				if took := w.await(t, w.publish(t, chunks, 0)); took > secondsAtTestRate(chunks)+4 {
					t.Errorf("took %.1f s; the fast path needs %.1f s", took, secondsAtTestRate(chunks))
				}
			})
		})
	}
}

func TestRegionCapIsKeptAndMeasured(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		const chunks = 120
		w := newWANWorld(t, 2)
		w.egress[0].SetRegions(map[string]int64{"r1": 2 * wanTestRate})
		w.egress[0].SetCaches(2)
		if took, least := w.await(t, w.publish(t, chunks, 0)), secondsAtTestRate(chunks); took < least || took > 1.1*least {
			t.Errorf("took %.1f s; the cap allows %.1f s", took, least)
		}
		r := w.all[1]
		r.mu.Lock()
		links := r.reports["r1"].Links
		r.mu.Unlock()
		if len(links) != 1 || links[0].From != "r0" || links[0].RTT != wanTestRTT || links[0].Bytes != chunks*wanTestChunkBytes || links[0].Active ||
			links[0].BytesPerSecond < wanTestRate*8/10 || links[0].BytesPerSecond > wanTestRate*11/10 {
			t.Errorf("reported %+v", links)
		}
		w.egress[0].SetRegions(nil)
		if took := w.await(t, w.publish(t, 40, 1)); took > 1 {
			t.Errorf("took %.1f s after the cap was removed", took)
		}
	})
}

func TestUrgentArtifactOvertakesBulkReplication(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := newWANWorld(t, 2)
		w.egress[0].SetRegions(map[string]int64{"r1": wanTestRate})
		alone := w.await(t, w.publish(t, 12, 1))
		bulk := w.publish(t, 120, 0)
		time.Sleep(2 * time.Second)
		if beside := w.await(t, w.publish(t, 12, 2)); beside > 2*alone || w.all[1].complete(bulk) {
			t.Errorf("%.2f s alone, %.2f s beside the bulk transfer", alone, beside)
		}
	})
}

func TestReplicationResumesSoonAfterACut(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		const chunks = 120
		w := newWANWorld(t, 2)
		w.egress[0].Set(0, wanTestRate)
		artifact := w.publish(t, chunks, 0)
		time.Sleep(time.Second)
		w.cut.Store("r0 r1")
		time.Sleep(30 * time.Second)
		w.cut.Store("")
		if took := w.await(t, artifact); took > secondsAtTestRate(chunks)+maxBackoff.Seconds() {
			t.Errorf("took %.1f s after the cut", took)
		}
		envelope, err := w.all[0].stores()["r0"].Manifest(t.Context(), artifact)
		if err != nil {
			t.Fatal(err)
		}
		const headerBytes = 9 // an unsigned manifest follows it unchanged
		if got := w.all[1].wanBytes(artifact); got != chunks*wanTestChunkBytes+headerBytes+int64(len(envelope)) {
			t.Errorf("%d bytes crossed, want one copy", got)
		}
	})
}
