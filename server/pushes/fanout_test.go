package pushes_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestPushDeploysAllAppsAndNamesThoseOfAnAbsentHome(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		const repo = "https://git.example/all"
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 1, "ap": 1})
		apps := map[string]int{"us": 70, "eu": 140, "ap": 140}
		for region, n := range apps {
			home := w.Led(w.Regions[region])
			for i := range n {
				app := starling.App{Name: fmt.Sprintf("%s-%03d", region, i), Source: starling.SourceSpec{Git: repo, Branch: "main"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
				app.SetDefaults()
				if _, err := home.Replica.Propose(w.Ctx, "ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: app}); err != nil {
					t.Fatal(err)
				}
			}
		}
		us := w.Regions["us"].Leader().Server
		w.Eventually("us knows all apps", func() bool { return len(us.Replica.View().Apps()) == 350 })
		hook, err := us.Pushes.CreateWebhook(w.Ctx, "ann", starling.NewWebhook{Name: "all", Kind: starling.WebhookGeneric})
		if err != nil {
			t.Fatal(err)
		}
		w.Regions["ap"].Leader().Stop()
		began := time.Now() // virtual time
		_, err = pushTo(w.Ctx, us, began, hook, "one", repo, "refs/heads/main", strings.Repeat("a", 40))
		if took := time.Since(began); !errors.Is(err, starling.ErrUnavailable) || took >= 10*time.Second {
			t.Fatalf("after %s: %.300v", took, err)
		}
		for i := range apps["ap"] {
			if name := fmt.Sprintf("ap-%03d", i); !strings.Contains(err.Error(), name) {
				t.Fatalf("%s is not named: %.300v", name, err)
			}
		}
		for _, region := range []string{"us", "eu"} {
			if got := len(w.Led(w.Regions[region]).Replica.View().Active()); got != apps[region] {
				t.Errorf("%s has %d deployments, want %d", region, got, apps[region])
			}
		}
	})
}
