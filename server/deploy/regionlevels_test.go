package deploy_test

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// An automatic rollback or a long join token raises one region's level without asking the others.
func TestRaisedLevelDoesNotAdmitWhatAnotherRegionLacks(t *testing.T) {
	testenv.Integration(t)
	uses := map[string]func(t *testing.T, w *servertest.FarWorld, name string) error{
		"app": func(t *testing.T, w *servertest.FarWorld, name string) error {
			app := starling.App{Name: name, Deploy: starling.DeploySpec{Processes: map[string]starling.Process{
				"web": {Run: []string{"./web"}}, "mail": {Run: []string{"./mail"}, Targets: "role == mail"},
			}}}
			app.SetDefaults()
			_, err := w.Server("us").Deploy.ApplyApp(t.Context(), "ann", app, nil)
			return err
		},
		"token": func(t *testing.T, w *servertest.FarWorld, name string) error {
			grant := &starling.Grant{Acts: []starling.Act{starling.ActReadRoutes}}
			_, err := w.Server("us").Access.CreateToken(t.Context(), "ann", starling.NewToken{Name: name, Role: starling.ACLViewer, Grant: grant})
			return err
		},
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := servertest.NewFarWorld(t)
				euSupports := func(level int) {
					r := w.Rafts["eu"]
					r.Mu.Lock()
					defer r.Mu.Unlock()
					r.Speaks = level
				}
				euSupports(raftfsm.MinLevel)
				if _, err := w.Server("us").Replica.Propose(t.Context(), "ann", raftfsm.TypeSplitImages, raftfsm.SplitImages{}); err != nil {
					t.Fatal(err)
				}
				if err := use(t, w, "first"); !errors.Is(err, starling.ErrConflict) {
					t.Errorf("beside a region of the previous release: %v", err)
				}
				euSupports(raftfsm.Level)
				if err := use(t, w, "second"); err != nil {
					t.Errorf("after its upgrade: %v", err)
				}
				euSupports(raftfsm.MinLevel)
				if err := use(t, w, "third"); err != nil {
					t.Errorf("the region was asked again: %v", err)
				}
			})
		})
	}
}
