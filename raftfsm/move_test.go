package raftfsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Whoever is lost while an app moves from east to west, all agree on one home in the end, and east does not act meanwhile.
func TestMoveAndTakeover(t *testing.T) {
	for _, tc := range []struct{ story, home string }{
		{"tell arrive", "west"},
		{"tell take-east arrive", "west"},
		{"tell arrive take-east", "west"},
		{"tell vote-east arrive", "west"},
		{"tell vote-west arrive", "west"},
		{"take-east", "north"}, // north had not heard of the move, so west waits
		{"tell take-west", "north"},
		{"tell arrive take-west", "north"},
		{"tell arrive tell vote-east", "west"},
		{"tell arrive tell vote-west", "north"},
		{"tell arrive tell take-west", "north"},
	} {
		t.Run(tc.story, func(t *testing.T) {
			east, west, north := released(t, 3)
			all := []*driver{east, west, north}
			west.must(west.cmd(TypeHistoryArchive, HistoryArchive{Home: "east", IDs: []string{"r0"}, Data: []byte("x")}))
			move := east.must(east.cmd(TypeAppLeave, AppLeave{App: "web", To: "west"}))[0].App.Upkeep.Move
			for typ, p := range map[Type]any{
				TypeAppApply: AppApply{App: starling.App{Name: "web"}}, TypeSubmit: Submit{ID: "x", App: "web", Rollback: true},
				TypeSecretSet: SecretSet{App: "web", Name: "A", Sealed: []byte("x")}, TypeAppLeave: AppLeave{App: "web", To: "north"},
			} {
				if err := east.attempt(typ, p); !errors.Is(err, starling.ErrUnavailable) {
					t.Errorf("%s in the old home: %v", typ, err)
				}
			}
			for step := range strings.FieldsSeq(tc.story + " tell tell") {
				before := []*starling.Goal{goalOf(t, east, "web"), goalOf(t, west, "web"), goalOf(t, north, "web")}
				switch verb, lost, _ := strings.Cut(step, "-"); verb {
				case "tell":
					exchange(all...)
				case "arrive":
					history := HistoryImport{App: "web", Epoch: move.Epoch, Deployments: east.fsm.View().Deployments(starling.DeploymentFilter{})}
					west.must(west.cmd(TypeHistoryImport, history), west.cmd(TypeHistoryImport, history), west.cmd(TypeAppArrive, AppArrive{App: "web", Epoch: move.Epoch}))
					if h := west.fsm.View().HistoryOf("west"); h.Ended != 3 {
						t.Errorf("the new home's history is %+v", h)
					}
				default:
					v := north.fsm.View()
					tk := Takeover{From: lost, Epoch: v.NextEpoch(lost)}
					if verb == "vote" {
						north.must(north.cmd(TypeVote, Vote{Lost: lost, Epoch: tk.Epoch, Candidate: "north", Regions: v.KnownRegions(), Mirror: v.MirrorIndex(lost)}))
						tk.Votes = slices.DeleteFunc(v.KnownRegions(), func(r string) bool { return r == lost })
					}
					north.must(north.cmd(TypeTakeover, tk))
				}
				for i, d := range all {
					if before[i].Supersedes(goalOf(t, d, "web")) {
						t.Errorf("%s: the goal of %s goes back", step, d.fsm.region)
					}
				}
			}
			for _, d := range all {
				d.checkState()
				v := d.fsm.View()
				if a := d.web(); a.Home != tc.home || a.Moving() || a.Epoch < 2 || goalOf(t, d, "web").Home != tc.home || len(v.Releases("web")) != 3 || len(v.endedOf("web")) != 3 {
					t.Errorf("%s has %+v, %d releases, %d deployments", v.Region(), a, len(v.Releases("web")), len(v.endedOf("web")))
				}
				if err := d.attempt(TypeSubmit, Submit{ID: "x", App: "web", Rollback: true}); (err == nil) != (v.Region() == tc.home) {
					t.Errorf("a submission in %s: %v", v.Region(), err)
				}
				if d.attempt(TypeAppArrive, AppArrive{App: "web", Epoch: move.Epoch}) == nil || d.attempt(TypeAppLeave, AppLeave{App: "web", To: "east"}) == nil {
					t.Errorf("in %s it arrives late, or leaves with a deployment", v.Region())
				}
			}
		})
	}
}
