package jobs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// TestHooksOfTwoRegions holds that a hook of another region is run by a worker there, under
// a lease of the home, that its region's machines wait for it while others begin, and that
// a new leader of the home goes on with all of it.
func TestHooksOfTwoRegions(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 3, "eu": 1})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		runners := map[string]*servertest.HookRunner{}
		for _, region := range []string{"us", "eu"} {
			runners[region] = &servertest.HookRunner{Pass: make(chan struct{}, 8)}
			if region == "us" {
				w.Join(servertest.Node(region, "w1", starling.RoleWorker), w.Worker)
			}
			w.Join(servertest.Node(region, "h1", starling.RoleWorker), runners[region].Act)
			w.Join(servertest.Node(region, "c1", starling.RoleCache), w.CacheActor())
			w.Join(servertest.Node(region, "m1", starling.RoleMachine), w.MachineActor())
		}
		app := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
		app.Deploy.Hooks = starling.Hooks{
			Deployment: &starling.OnceHooks{Pre: []string{"./migrate"}, Post: []string{"./announce"}},
			Region:     &starling.OnceHooks{Pre: []string{"./warm"}, Post: []string{"./check"}},
		}
		app.SetDefaults()
		w.Home(func(s *server.Server) error { _, err := s.Deploy.ApplyApp(w.Ctx, "ann", app, nil); return err })
		id := w.Submit(starling.Submission{App: "web", SHA: strings.Repeat("1", 40)})

		w.Await(id, starling.PhaseRollingOut)
		lead := func() (l *servertest.WorldServer) {
			w.Eventually("a leader of us", func() bool { l = us.Leader(); return l != nil })
			return l
		}
		goal := func() *starling.Goal { g, _ := lead().Replica.View().Goal("web"); return g }
		for range 3 { // the deployment's and both of us; those of eu do not pass
			runners["us"].Pass <- struct{}{}
		}
		w.Eventually("us goes on alone", func() bool {
			g := goal()
			return g.Stage.AtLeast(starling.StageActivate) && !g.Holds("us") && healthyIn(lead(), "web", "us") == 1
		})
		if !goal().Holds("eu") || healthyIn(lead(), "web", "eu") != 0 {
			t.Errorf("eu's machines did not wait: %+v", goal())
		}

		// The home's leader dies in the middle of eu's hook.
		w.Eventually("eu's hook runs", func() bool {
			d, ok := lead().Replica.Deployment(id)
			return ok && hookOf(d, "pre.region.eu").State == starling.HookRunning
		})
		dead := lead()
		dead.Stop()
		us.Members.Alive(dead.Node.Name, false)
		for range 2 {
			runners["eu"].Pass <- struct{}{}
		}
		runners["us"].Pass <- struct{}{}
		d := w.Await(id, starling.PhaseSucceeded)
		for _, name := range []string{"pre.deployment", "pre.region.us", "pre.region.eu", "post.region.us", "post.region.eu", "post.deployment"} {
			if h := hookOf(d, name); h.State != starling.HookDone || h.Attempt > 2 { // the answer to a lease may be lost with a leader
				t.Errorf("%s: %+v", name, h)
			}
		}
		if got := runners["us"].Done(); !slices.Equal(got, []string{"pre.deployment", "pre.region.us", "post.region.us", "post.deployment"}) {
			t.Errorf("us ran %v", got)
		}
		if got := runners["eu"].Done(); !slices.Equal(got, []string{"pre.region.eu", "post.region.eu"}) {
			t.Errorf("eu ran %v", got)
		}
		w.Home(func(s *server.Server) error {
			text, at := "", int64(0)
			for {
				part, err := s.Jobs.BuildLog(w.Ctx, id, at)
				if err != nil {
					return err
				}
				text, at = text+string(part.Data), part.Next
				if part.Done {
					break
				}
			}
			for _, want := range []string{"building 1", "pre.deployment by us/h1", "pre.region.eu by eu/h1", "post.deployment by us/h1"} {
				if strings.Count(text, want) != 1 {
					t.Errorf("the log lacks %q, or has it twice:\n%s", want, text)
				}
			}
			return nil
		})
	})
}

func hookOf(d *starling.Deployment, name string) starling.HookRun {
	for _, h := range d.Hooks {
		if h.Name() == name {
			return h
		}
	}
	return starling.HookRun{}
}

// healthyIn counts the healthy machines of a region that a leader has heard of.
func healthyIn(s *servertest.WorldServer, app, region string) int {
	t := s.Replica.LeaderTerm()
	if t == nil {
		return 0
	}
	return t.State.HomeReports.Of(app)[region].Counts.Healthy
}
