package regions_test

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestTakeoverKeepsOnlyLabelsThatMakeAnAppPrivate(t *testing.T) {
	testenv.Integration(t)
	for team, want := range map[string]string{"pay": "pay", "shop": ""} {
		t.Run(team, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := rivalWorld{servertest.NewFarWorld(t)}
				grant := starling.Grant{Role: starling.ACLDeployer, Labels: map[string]string{"team": "pay"}}
				w.propose("us", raftfsm.TypeRulesApply, raftfsm.RulesApply{Rules: []starling.Rule{{Name: "pay", Groups: []string{"pay"}, Grant: grant, Private: true}}})
				w.create("us", rival{id: "a-1", released: true})
				time.Sleep(5 * time.Second)
				w.Isolated.Store("us")
				time.Sleep(15 * time.Second)
				w.create("us", rival{program: "2", labels: map[string]string{"team": team}})
				if _, err := w.Server("eu").Regions.TakeOver(w.Ctx, "ann", "us", true); err != nil {
					t.Fatal(err)
				}
				if list, err := w.Server("eu").AppIO.Endpoints(w.Ctx, "web", "", 0, 0); !slices.Equal(list.Lost, []string{"us"}) {
					t.Errorf("the endpoints name %v as lost: %v", list.Lost, err)
				}
				w.Isolated.Store("")
				for range 2000 {
					time.Sleep(10 * time.Millisecond)
					if a, _ := w.Server("us").Replica.App("web"); want != "" && a.Labels["team"] != want {
						t.Fatal("the old home has made the app public")
					}
				}
				for _, region := range []string{"us", "eu", "ap"} {
					if a, _ := w.Server(region).Replica.App("web"); a.Home != "eu" || a.Labels["team"] != want || a.Deploy.Run[0] != "./app" {
						t.Errorf("%s has %+v", region, a)
					}
				}
			})
		})
	}
}
