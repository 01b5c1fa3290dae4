package regions_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/placement"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A build's upload, the other region's replication and the machines' staging overlap,
// each of them made to wait for the next: the worker ends only when the far cache has
// heard of its draft, the far cache only when a machine has staged. The timeline shows it.
func TestBytesFlowBeforeTheirSourceIsComplete(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		crossed, staged := make(chan struct{}), make(chan struct{})
		head := rpc.Draft{Head: starling.DigestOf([]byte("page 1")), Pages: 1}
		w.Join(servertest.Node("us", "w1", starling.RoleWorker), func(ctx context.Context, n starling.Node, c *rpc.Client) error {
			job, err := c.Lease(ctx, rpc.LeaseRequest{WaitMS: 5000})
			if err != nil || job == nil {
				return err
			}
			if err := c.Heartbeat(ctx, job.Deployment, rpc.HeartbeatRequest{Lease: job.Lease, Draft: head, UploadMS: 1}); err != nil {
				return err
			}
			select {
			case <-crossed:
			case <-ctx.Done():
				return ctx.Err()
			}
			if err := retry.Sleep(ctx, time.Second); err != nil { // a timeline is as exact as reports are quick
				return err
			}
			return c.Complete(ctx, job.Deployment, rpc.CompleteRequest{Lease: job.Lease, NewBytes: 100, UploadMS: 1000,
				Artifact: starling.Artifact{Digest: us.Blobs.Built(job.SHA), Bytes: 100, Files: 1, Chunks: 4}})
		})
		w.Join(servertest.Node("us", "c1", starling.RoleCache), w.CacheActor())
		w.Join(servertest.Node("eu", "c1", starling.RoleCache), farCache(head, crossed, staged))
		for _, region := range []string{"us", "eu"} {
			w.Join(servertest.Node(region, "m0", starling.RoleMachine), w.MachineActor())
		}
		app := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })
		id := w.Submit(starling.Submission{App: "web", SHA: strings.Repeat("a", 40)})
		w.Eventually("machines hold it while a region still replicates", func() bool {
			d, ok := w.Led(us).Replica.Deployment(id)
			return ok && d.Phase == starling.PhaseReplicating && d.Machines.Staged == 2
		})
		close(staged)
		d := w.Await(id, starling.PhaseSucceeded)

		order := func(moments ...starling.Moment) {
			t.Helper()
			last := int64(0)
			for _, want := range moments {
				i := slices.IndexFunc(d.Timeline(), func(m starling.Moment) bool { return m.Region == want.Region && m.Event == want.Event })
				if i < 0 {
					t.Errorf("%s of %s is not on the timeline %+v", want.Event, want.Region, d.Timeline())
					continue
				}
				at := d.Timeline()[i].AtMS
				if at < last {
					t.Errorf("%s of %s comes too early on the timeline %+v", want.Event, want.Region, d.Timeline())
				}
				last = at
			}
		}
		at := func(region, event string) starling.Moment { return starling.Moment{Region: region, Event: event} }
		order(at("us", starling.MomentBuildBegan), at("eu", starling.MomentFirstByte), at("us", starling.MomentManifest),
			at("us", starling.MomentAllStaged), at("us", starling.MomentGateOpen), at("us", starling.MomentRolloutBegan), at("us", starling.MomentEnded))
		order(at("us", starling.MomentManifest), at("eu", starling.MomentFirstFetch), at("eu", starling.MomentAllStaged), at("eu", starling.MomentPlaced))
		order(at("us", starling.MomentFirstUpload), at("us", starling.MomentManifest))
		if i := slices.IndexFunc(d.Times, func(r starling.RegionTimes) bool { return r.Region == "eu" }); i < 0 || d.Times[i].EarlyBytes != 60 {
			t.Errorf("60 bytes crossed early: %+v", d.Times)
		}
		if d.Bytes.WAN != 100 {
			t.Errorf("%d bytes crossed, want 100", d.Bytes.WAN)
		}
		kept, _ := w.Led(us).Replica.View().Deployment(id)
		if !slices.Equal(kept.Times, d.Times) {
			t.Errorf("the record holds %+v", kept.Times)
		}
	})
}

// farCache fetches 60 bytes by the draft, says so by closing crossed, and holds the rest
// when staged is closed.
func farCache(head rpc.Draft, crossed chan<- struct{}, staged <-chan struct{}) func(context.Context, starling.Node, *rpc.Client) error {
	var index uint64
	var once sync.Once
	return func(ctx context.Context, n starling.Node, c *rpc.Client) error {
		wants, err := c.Wants(ctx, index, 50*time.Millisecond)
		if err != nil {
			return err
		}
		report := rpc.CacheReport{Name: n.Name}
		for _, x := range wants.Drafts {
			if x.Draft == head && x.Source.Region == "us" && len(x.Source.Caches) == 1 {
				report.Drafts = append(report.Drafts, rpc.DraftHold{Deployment: x.Deployment, WANBytes: 60})
			}
		}
		for _, x := range wants.Wants {
			h := rpc.CacheHold{Artifact: x.Artifact, ChunksDone: 3, ChunksTotal: 4, WANBytes: 60, Caches: []string{n.Name}}
			select {
			case <-staged:
				h.ChunksDone, h.WANBytes, h.Complete = 4, 100, true
			default:
			}
			if x.Build == "" {
				h.WANBytes = 0 // whose draft it was must be said
			}
			report.Holds = append(report.Holds, h)
		}
		if err := c.ReportCache(ctx, report); err != nil {
			return err
		}
		if len(report.Drafts) > 0 {
			once.Do(func() { close(crossed) })
		}
		index = wants.Index
		return nil
	}
}

// What another region says of its builds counts only while the mirrored record says
// that they are under way.
func TestDraftsOfOtherRegions(t *testing.T) {
	b := servertest.NewBench(t, "eu", nil)
	dirs := neighbours.NewDirectories()
	at := b.Clock.Now()
	caches := []starling.Node{servertest.Node("us", "c1", starling.RoleCache)}
	offer := func(drafts ...rpc.BuildDraft) uint64 {
		dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "us", Caches: caches}, Drafts: drafts}, at)
		return dirs.At()
	}
	one := rpc.BuildDraft{Deployment: "d1", Lease: 7, Draft: rpc.Draft{Head: starling.Digest{1}, Pages: 1}}
	mirror := func(index uint64, phase starling.Phase, lease uint64) {
		t.Helper()
		cmd, err := raftfsm.NewCommand(raftfsm.TypeMirror, at, "test", raftfsm.Mirror{Batch: starling.Mirror{Home: "us", Index: index,
			Deployments: []*starling.Deployment{{ID: "d1", App: "web", Home: "us", Phase: phase, Lease: lease, Priority: 3}}}})
		if err != nil {
			t.Fatal(err)
		}
		if res, err := b.Server.Replica.Commit(t.Context(), cmd); err != nil || res[0].Err != nil {
			t.Fatal(err, res)
		}
	}
	want := func(pages int) {
		t.Helper()
		got := placement.WantedDrafts(b.FSM.View(), dirs)
		switch {
		case pages == 0 && len(got) == 0:
		case len(got) != 1 || got[0].Pages != pages || got[0].Priority != placement.WantDraft+3 || got[0].Source.Region != "us" || len(got[0].Source.Caches) != 1:
			t.Errorf("%+v, want a draft of %d pages", got, pages)
		}
	}
	offer(one)
	want(0) // nothing is known of the build
	mirror(1, starling.PhaseBuilding, 6)
	want(0) // another attempt
	mirror(2, starling.PhaseBuilding, 7)
	want(1)
	older, newer := one, one
	newer.Head, newer.Pages = starling.Digest{2}, 2
	before := dirs.At()
	if offer(newer) == before {
		t.Error("a draft that has grown makes no news")
	}
	offer(older)
	want(2)
	if before = dirs.At(); offer(newer) != before {
		t.Error("the same again is news")
	}
	offer() // the region has a new leader, say
	want(2)
	at = at.Add(neighbours.DraftKeptFor + time.Second)
	offer()
	want(0) // it never heard of it again
	offer(newer)
	mirror(3, starling.PhaseReplicating, 7)
	want(0)
	bad := []rpc.BuildDraft{{Deployment: "d1", Lease: 9}, {Deployment: strings.Repeat("x", 65), Lease: 9, Draft: one.Draft},
		{Deployment: "d1", Lease: 9, Draft: rpc.Draft{Head: starling.Digest{1}, Pages: artifact.MaxDraftPages + 1}}}
	if before = dirs.At(); offer(append(bad, newer)...) != before {
		t.Error("what breaks a bound is news")
	}
}
