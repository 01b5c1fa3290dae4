package jobs_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func reportDisk(t *testing.T, worker *rpc.Client, report rpc.WorkerDisk) rpc.WorkerDiskResponse {
	t.Helper()
	res, err := worker.ReportWorkerDisk(t.Context(), report)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func TestWorkerDiskIsNamedWhileFull(t *testing.T) {
	node := servertest.Node("us", "w1", starling.RoleWorker)
	b := servertest.NewBench(t, "us", nil, node)
	b.App("web", nil)
	term, worker := b.Elect(), servertest.ClientOf(b.Server, node)
	d := b.Submit("d1", "web", starling.Digest{})
	for _, full := range []string{"1 MiB free", ""} {
		reportDisk(t, worker, rpc.WorkerDisk{Full: full})
		b.Clock.Advance(time.Second)
		b.Look(term)
		why, err := b.Server.Status.Why(t.Context(), "d1", "", "")
		if err != nil {
			t.Fatal(err)
		}
		progress, _ := term.State.ProgressSince(b.FSM.View(), 0, term.Now())
		for what, v := range map[string]any{"why": why.Answer, "waits": why.WaitsFor, "progress": progress, "status": b.Server.Status.Warnings()} {
			if text := servertest.Text(t, v); strings.Contains(text, "disk of worker w1") != (full != "") {
				t.Errorf("%s after the report %q: %s", what, full, text)
			}
		}
	}
	b.Clock.Advance(d.Deadline.Sub(d.CreatedAt))
	reportDisk(t, worker, rpc.WorkerDisk{Full: "1 MiB free"})
	b.Look(term)
	servertest.Contains(t, b.Deployment("d1").Reason, "disk of worker w1", "1 MiB free")
	if got := term.State.WorkerWarnings(term.Now().Add(time.Hour)); len(got) > 0 {
		t.Errorf("without further reports: %v", got)
	}
}

func TestWorkerDiskDelaysAHookOfAnotherRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1})
		w.Join(servertest.Node("us", "w1", starling.RoleWorker), w.Worker)
		for _, region := range []string{"us", "eu"} {
			w.Led(w.Regions[region])
			w.Join(servertest.Node(region, "c1", starling.RoleCache), w.CacheActor())
			w.Join(servertest.Node(region, "m1", starling.RoleMachine), w.MachineActor())
			w.Join(servertest.Node(region, "full-"+region, starling.RoleWorker), func(ctx context.Context, _ starling.Node, c *rpc.Client) error {
				_, err := c.ReportWorkerDisk(ctx, rpc.WorkerDisk{Full: "1 MiB free"})
				return errors.Join(err, retry.Sleep(ctx, rpc.WorkerDiskEvery))
			})
		}
		app := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
		app.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"./warm"}}
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })
		id := w.Submit(starling.Submission{App: "web", SHA: strings.Repeat("1", 40)})
		w.Await(id, starling.PhaseRollingOut)
		w.Eventually("why names each hook's worker", func() bool {
			why, err := w.Led(w.Regions["us"]).Status.Why(w.Ctx, id, "", "")
			text := servertest.Text(t, why)
			return err == nil && strings.Contains(text, "region us: the disk of worker full-us") && strings.Contains(text, "region eu: the disk of worker full-eu")
		})
		w.Eventually("eu warns of the worker of us", func() bool {
			return strings.Contains(servertest.Text(t, w.Led(w.Regions["eu"]).Status.Warnings()), "disk of worker full-us")
		})
	})
}

func TestWorkerDiskAfterADeletion(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	app := b.App("web", nil)
	term, worker := b.Elect(), servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
	key := rpc.RepositoryKey(app.Source.Git)
	report := rpc.WorkerDisk{Apps: []string{"forgotten", "web"}, Repositories: []string{key}}
	if res := reportDisk(t, worker, report); !slices.Equal(res.Deleted, []string{"forgotten"}) || !slices.Equal(res.Sources[key], []string{"web"}) {
		t.Errorf("before the deletion: %+v", res)
	}
	b.Submit("d1", "web", starling.Digest{})
	job, err := worker.Lease(t.Context(), rpc.LeaseRequest{Refs: true})
	if err != nil {
		t.Fatal(err)
	}
	saved := rpc.BuildCache{App: "web", Deployment: "d1", Lease: job.Lease, Index: starling.DigestOf([]byte("index"))}
	if err := errors.Join(servertest.Complete(t, b, worker, job, job.SHA), worker.SavedCache(t.Context(), saved)); err != nil {
		t.Fatal(err)
	}
	if b.Look(term); term.State.BuildCaches.Newest(app) != saved {
		t.Error("the build cache of an existing app was dropped")
	}
	b.Clock.Advance(time.Minute)
	if _, _, err := b.Server.Deploy.Order(t.Context(), "ann", "web", starling.OrderDelete, starling.OrderOptions{Force: true}, "", starling.Origin{}); err != nil {
		t.Fatal(err)
	}
	b.Run(term, time.Minute, time.Second, func() bool { return false })
	if got := term.State.BuildCaches.Newest(app); got != (rpc.BuildCache{}) {
		t.Errorf("the leader still has %+v", got)
	}
	if err := worker.SavedCache(t.Context(), saved); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("a late report of the cache: %v", err)
	}
	if res := reportDisk(t, worker, report); !slices.Equal(res.Deleted, report.Apps) || len(res.Sources) > 0 {
		t.Errorf("after the deletion: %+v", res)
	}
	b.App("web", nil)
	if res := reportDisk(t, worker, report); len(res.Deleted) != 1 || res.Recreated["web"].IsZero() {
		t.Errorf("with a new app of the name: %+v", res)
	}
	if _, err := worker.ReportWorkerDisk(t.Context(), rpc.WorkerDisk{Apps: make([]string, rpc.MaxWorkerDiskNames+1)}); !starling.IsInvalid(err) {
		t.Errorf("too many apps: %v", err)
	}
}
