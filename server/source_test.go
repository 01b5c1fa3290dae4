package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// The regions have different keys.
func TestSourceCredentialsAreSealedAndSurviveMoveAndTakeover(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const url = "https://bot:open-sesame@git.example/web"
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1})
		us, eu := w.Led(w.Regions["us"]), w.Led(w.Regions["eu"])
		w.Eventually("the regions know each other", func() bool { return len(us.Replica.View().KnownRegions()) == 2 })
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		apply := func(url string) starling.Digest {
			app := starling.App{Name: "web", Source: starling.SourceSpec{Git: url}, Build: &starling.BuildSpec{Command: []string{"make"}}}
			app.SetDefaults()
			applied, err := us.Deploy.ApplyApp(w.Ctx, "ann", app, nil)
			must(nil, err)
			return applied.SpecDigest()
		}
		if old, first, second := apply("https://bot:old-sesame@git.example/web"), apply(url), apply(url); old == first || first != second {
			t.Error("the spec must change exactly when the password does")
		}
		builds := func(s *servertest.WorldServer, after time.Duration) {
			t.Helper()
			time.Sleep(after)
			d, _, err := s.Deploy.Submit(w.Ctx, "ann", starling.Submission{App: "web", SHA: strings.Repeat("a", 40), AllowEmpty: true})
			must(nil, err)
			job, err := servertest.ClientOf(s.Server, servertest.Node(s.Node.Region, "w1", starling.RoleWorker)).Lease(w.Ctx, rpc.LeaseRequest{})
			if err != nil || job == nil || job.App.Source.Git != url {
				t.Fatalf("the worker gets %+v, %v", job, err)
			}
			must(s.Deploy.Act(w.Ctx, "ann", d.ID, starling.ActionCancel, starling.ActionOptions{}))
			var snapshot strings.Builder
			must(nil, s.Replica.View().WriteSnapshot(&snapshot))
			if strings.Contains(snapshot.String(), "sesame") {
				t.Fatal("the snapshot holds the password")
			}
			if stored := s.Replica.View().Secrets("web"); len(stored) != 1 || stored[0].Region != s.Node.Region || len(s.Secrets.Secrets("web")) > 0 {
				t.Fatalf("want one hidden secret under the home's key, got %+v", stored)
			}
		}
		builds(us, 65*time.Second)
		must(nil, us.Regions.MoveApp(w.Ctx, "ann", "web", "eu"))
		builds(eu, 10*time.Second)
		eu.Stop()
		must(us.Regions.TakeOver(w.Ctx, "ann", "eu", true))
		builds(us, 5*time.Second)
	})
}
