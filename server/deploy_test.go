package server_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/routing/route"
)

func TestTwoRegionsDeployFailOverAndRevert(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 3, "eu": 1})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		w.Join(servertest.Node("us", "w1", starling.RoleWorker), w.Worker)
		for _, region := range []string{"us", "eu"} {
			w.Join(servertest.Node(region, "c1", starling.RoleCache), w.CacheActor())
			for i := range 3 {
				w.Join(servertest.Node(region, fmt.Sprintf("m%d", i), starling.RoleMachine), w.MachineActor())
			}
		}
		app := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
		app.Deploy.Strategy = starling.Strategy{Waves: []string{"40%", "100%"}, AutoRevert: true}
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })

		sha := func(c string) string { return strings.Repeat(c, 40) }
		v1 := w.Submit(starling.Submission{App: "web", SHA: sha("1")})
		d := w.Await(v1, starling.PhaseSucceeded)
		if n := d.Machines; n.Target != 6 || n.Healthy != 6 || n.Failed != 0 {
			t.Errorf("machines %+v", n)
		}
		if d.Bytes.WAN != 100 || d.Bytes.Peer != 6*90 || d.Bytes.CacheOut != 6*10 || d.Bytes.New != 100 {
			t.Errorf("bytes %+v", d.Bytes)
		}
		t.Logf("timings %+v", d.Timings)
		if len(d.Regions) != 2 || !d.Regions[0].Placed || !d.Regions[1].Placed || d.Timings.TotalMS == 0 {
			t.Errorf("regions %+v, timings %+v", d.Regions, d.Timings)
		}
		w.Home(func(s *server.Server) error {
			part, err := s.Jobs.BuildLog(w.Ctx, v1, 0)
			if err == nil && (string(part.Data) != "building "+sha("1")+"\n" || !part.Done) {
				t.Errorf("log %+v", part)
			}
			return err
		})
		w.Eventually("the end is mirrored", func() bool {
			d, ok := w.Led(eu).Replica.Deployment(v1)
			return ok && d.Phase == starling.PhaseSucceeded
		})
		checkRoutes(w, v1)

		// The leader dies while machines are staging; another one brings it to its end.
		w.Hold.Store(true)
		v2 := w.Submit(starling.Submission{App: "web", SHA: sha("2")})
		w.Await(v2, starling.PhaseStaging)
		dead := w.Led(us)
		dead.Stop()
		us.Members.Alive(dead.Node.Name, false)
		w.Hold.Store(false)
		d = w.Await(v2, starling.PhaseSucceeded)
		if n := d.Machines; n.Target != 6 || n.Healthy != 6 {
			t.Errorf("machines after the failover %+v", n)
		}

		// A release that fails is reverted everywhere, under a newer generation.
		w.Failing.Store(true)
		v3 := w.Submit(starling.Submission{App: "web", SHA: sha("3")})
		bad := w.Await(v3, starling.PhaseFailed)
		if !strings.Contains(bad.Reason, "health check: connection refused") || bad.RevertedTo != d.Artifact {
			t.Errorf("failure: %q, reverted to %s", bad.Reason, bad.RevertedTo)
		}
		w.Failing.Store(false)
		w.Eventually("the revert reaches eu", func() bool {
			g, ok := w.Led(eu).Replica.View().Goal("web")
			return ok && g.Artifact == d.Artifact && g.Generation.Compare(bad.Generation) > 0
		})

		// Back to v1: no bytes cross between regions.
		var back string
		w.Home(func(s *server.Server) error {
			d, _, err := s.Deploy.Rollback(w.Ctx, "ann", "web", starling.RollbackOptions{}, "", starling.Origin{})
			if err == nil {
				back = d.ID
			}
			return err
		})
		d = w.Await(back, starling.PhaseSucceeded)
		if d.Artifact != starling.DigestOf([]byte(sha("1"))) || d.Bytes.WAN != 0 {
			t.Errorf("rolled back to %s, %d bytes between regions", d.Artifact, d.Bytes.WAN)
		}
	})
}

// checkRoutes asks every server where requests belong and goes there. The lead may
// change meanwhile: then the next answer counts.
func checkRoutes(w *servertest.World, id string) {
	w.T.Helper()
	leads := func(s *servertest.WorldServer, app, deployment string) bool {
		rt, err := s.Replica.Router.Route(w.Ctx, app, deployment)
		if err != nil {
			return false
		}
		if rt == nil {
			t := s.Replica.LeaderTerm()
			return t != nil && s.Node.Region == "us"
		}
		st, err := (&rpc.Client{HTTP: &http.Client{Transport: rt}}).Status(w.Ctx)
		return err == nil && st.Region == "us" && st.IsLeader
	}
	for _, r := range w.Regions {
		for _, s := range r.Servers {
			name := r.Name + "/" + s.Node.Name
			w.Eventually(name+" finds the app's leader", func() bool { return leads(s, "web", "") })
			w.Eventually(name+" finds the deployment's leader", func() bool { return leads(s, "", id) })
		}
	}
	if _, err := w.Led(w.Regions["eu"]).Replica.Router.Route(w.Ctx, "nope", ""); !errors.Is(err, starling.ErrNotFound) {
		w.T.Errorf("route of an unknown app: %v", err)
	}
	w.Eventually("us knows eu", func() bool {
		st := w.Led(w.Regions["us"]).Status.RegionStatuses()
		return len(st) == 2 && st[1].Name == "eu" && st[1].Seen && st[1].Caches == 1 && st[1].Leader == "s0"
	})
}

// A leader that hangs holds its region's requests, and other regions' polls: they leave
// it after a few seconds, however long its connections live.
func TestAHangingHomeLeaderDelaysOthersBriefly(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 3, "eu": 1})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		app := starling.App{Name: "web"}
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })
		hung := w.Led(us)
		watcher := w.Led(eu)
		for _, s := range us.Servers { // so that eu polls the leader
			if s != hung {
				watcher.Replica.Router.Suspect(s.Node.Addr)
			}
		}
		mirrored := func(revision uint64) func() bool {
			return func() bool {
				a, ok := watcher.Replica.App("web")
				return ok && a.Revision >= revision
			}
		}
		w.Eventually("the app is mirrored", mirrored(1))
		if st := watcher.Status.RegionStatuses(); st[1].Name != "us" || !st[1].Seen {
			t.Errorf("eu sees %+v", st)
		}
		if _, err := watcher.Replica.Router.LeaderOf(w.Ctx, "us"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		hung.Hang()
		us.Members.Alive(hung.Node.Name, false)
		w.Eventually("another leader", func() bool { l := us.Leader(); return l != nil && l != hung })
		st, err := (&rpc.Client{HTTP: &http.Client{Transport: watcher.Replica.Router.ToLeader("us")}}).Status(w.Ctx)
		if err != nil || !st.IsLeader {
			t.Errorf("a request on its way: %+v, %v", st, err)
		}
		t.Logf("a request reached the next leader after %s", time.Since(began))
		app.Deploy.Targets = "role == web"
		var revision uint64
		w.Home(func(s *server.Server) error {
			a, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil)
			if err == nil {
				revision = a.Revision
			}
			return err
		})
		w.Eventually("the change is mirrored", mirrored(revision))
		took := time.Since(began)
		t.Logf("mirrored after %s", took)
		if took > 3*route.SilentWithin { // QUIC would have taken ten seconds, and then some
			t.Errorf("the mirror hung for %s", took)
		}
		if !watcher.Replica.Router.Suspected(hung.Node.Addr) {
			t.Error("the hanging leader is not suspected")
		}
	})
}

// What one entry has changed crosses between regions in one command, although it
// is larger than an entry.
func TestALargeMirrorBatchIsCommitted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		app := starling.App{Name: "web", Build: &starling.BuildSpec{Command: []string{strings.Repeat("x", raftfsm.MaxAppBytes-3000)}}}
		app.Source.Git = "https://git.example/web"
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })
		var cmds []raftfsm.Command
		for i := range 96 { // each makes a copy of the app
			cmd, err := raftfsm.NewCommand(raftfsm.TypeSubmit, time.Now(), "ann", raftfsm.Submit{ID: fmt.Sprintf("d%d", i), App: "web", SHA: strings.Repeat("a", 40)})
			if err != nil {
				t.Fatal(err)
			}
			cmds = append(cmds, cmd)
		}
		w.Home(func(s *server.Server) error { _, err := s.Replica.Commit(w.Ctx, cmds...); return err })
		b, err := json.Marshal(w.Led(us).Replica.View().ChangedSince("us", 0))
		if err != nil || len(b) < raftfsm.MaxEntryBytes {
			t.Fatalf("a batch of %d bytes shows nothing, %v", len(b), err)
		}
		w.Eventually("all are mirrored", func() bool {
			return len(w.Led(eu).Replica.Deployments(starling.DeploymentFilter{Limit: len(cmds)})) == len(cmds)
		})
	})
}
