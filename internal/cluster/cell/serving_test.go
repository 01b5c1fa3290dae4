package cell

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A cell's speaker tells who serves an app, and its report says when that has changed.
func TestTheSpeakerTellsWhoServes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all, g := rollout(w, "c1", 5)
		speaker := w.speaker("c1")
		as := func(m *machine) *rpc.Client {
			return &rpc.Client{HTTP: &http.Client{Transport: inProcess{m.Handler(), &starling.Identity{Region: "us", Name: "s1", Roles: []starling.Role{starling.RoleServer}}}}}
		}
		serving := func() rpc.CellServing {
			t.Helper()
			said, err := as(speaker).CellServing(context.Background(), "web")
			if err != nil {
				t.Fatal(err)
			}
			return said
		}
		before := serving()
		report := starling.MachineReport{Node: all[1].node.Name, App: "web", Generation: g.Generation, State: starling.MachineHealthy,
			Serves: &starling.Serving{Deployment: "d1", Ports: map[string]int{"": 8080, "admin": 8081}}}
		say := func() {
			t.Helper()
			if err := all[1].ReportMachine(context.Background(), []starling.MachineReport{report}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		say()
		one := serving()
		if len(one.Servers) != 1 || one.Servers[0].Name != all[1].node.Name || one.Servers[0].Host == "" || one.Servers[0].Ports["admin"] != 8081 || one.Serving == before.Serving {
			t.Errorf("%+v, before %+v", one, before)
		}
		report.Serves = nil
		say()
		if none := serving(); len(none.Servers) != 0 || none.Serving == one.Serving {
			t.Errorf("%+v", none)
		}
		report.Serves = &starling.Serving{Ports: map[string]int{"": 70000}}
		say()
		if none := serving(); len(none.Servers) != 0 {
			t.Errorf("nonsense is told on: %+v", none)
		}
		other := all[0]
		if other == speaker {
			other = all[1]
		}
		if _, err := as(other).CellServing(context.Background(), "web"); !errors.Is(err, starling.ErrUnavailable) {
			t.Errorf("who does not speak for the cell: %v", err)
		}
	})
}
