package fleet_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// enrolled registers machines and lets the best of each cell speak for it.
func enrolled(w *servertest.World, region string, machines int) []*servertest.Speaker {
	w.T.Helper()
	cells := map[string][]string{}
	for i := range machines {
		n := servertest.Node(region, fmt.Sprintf("m%d", i), starling.RoleMachine)
		var ticket rpc.Ticket
		client := w.ClientOf(n)
		defer client.HTTP.CloseIdleConnections()
		w.Eventually("registering "+n.Name, func() (ok bool) {
			var err error
			ticket, err = client.Register(w.Ctx, rpc.RegisterRequest{Name: n.Name, Zone: "a", Tags: n.Tags, Gossip: n.Name + ":7473"})
			return err == nil
		})
		cells[ticket.Cell] = append(cells[ticket.Cell], n.Name)
	}
	var out []*servertest.Speaker
	for name, members := range cells {
		s := &servertest.Speaker{W: w, Node: servertest.Node(region, cell.Rank(name, members, 1)[0], starling.RoleMachine), Have: rpc.FeedCursor{Cell: name}}
		s.Is(starling.MachineFetching)
		s.Stand = s.Alike
		w.Wire.Serve(w.T, s.Node.Addr, http.HandlerFunc(s.TellServers))
		w.Act(s.Node, s.Speak)
		out = append(out, s)
	}
	return out
}

func TestANewLeaderHearsAllCellsWithinSeconds(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 3})
		w.Join(servertest.Node("us", "c1", starling.RoleCache), w.CacheActor())
		speakers := enrolled(w, "us", 12)
		if len(speakers) != 6 {
			t.Fatalf("%d cells of 2 for 12 machines", len(speakers))
		}
		for _, s := range speakers[1:] {
			s.Is(starling.MachineStaged)
		}
		w.Join(servertest.Node("us", "w1", starling.RoleWorker), w.Worker)
		w.Home(func(s *server.Server) error {
			a := starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://git.example/web"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
			a.SetDefaults()
			_, err := s.Deploy.ApplyApp(w.Ctx, "ann", a, nil)
			return err
		})
		id := w.Submit(starling.Submission{App: "web", SHA: strings.Repeat("a", 40)})
		w.Await(id, starling.PhaseStaging)
		whole := func(s *servertest.WorldServer) bool {
			d, ok := s.Replica.Deployment(id)
			return ok && d.Machines.Target == 12 && d.Machines.Staged == 10 && d.Machines.Absent == 0 && len(d.Fleet) == 1
		}
		us := w.Regions["us"]
		t.Cleanup(func() {
			if l := us.Leader(); t.Failed() && l != nil {
				d, _ := l.Replica.Deployment(id)
				cells, err := l.Fleet.DeploymentCells(context.Background(), id, "")
				t.Logf("at the end: %s %+v %+v\n%+v, %v", d.Phase, d.Machines, d.Fleet, cells, err)
			}
		})
		patience := 2 * time.Minute // on a busy computer leaders come and go
		testenv.Until(w.T, patience, "all cells have reported", func() bool { l := us.Leader(); return l != nil && whole(l) })

		old := w.Led(us)
		old.Hang()
		us.Members.Alive(old.Node.Name, false)
		var lead *servertest.WorldServer
		var elected time.Time
		testenv.Until(w.T, patience, "the new leader has heard all cells", func() bool {
			l := us.Leader()
			if l == nil || l == old {
				lead = nil
				return false
			}
			if l != lead {
				lead, elected = l, time.Now()
			}
			return whole(lead)
		})
		took := time.Since(elected)
		t.Logf("the picture was whole %s after the election", took.Round(time.Millisecond))
		if took > rpc.CellSilentAfter+5*time.Second { // seconds, on a computer that is not busy
			t.Errorf("the new leader knew all cells after %s", took)
		}

		for _, s := range us.Servers {
			if s == old {
				continue
			}
			var m rpc.CellMember
			var err error
			testenv.Until(w.T, patience, "asking where m7 is", func() bool { m, err = s.Fleet.CellMember(w.Ctx, "m7"); return err == nil })
			if err != nil || m.Node.Name != "m7" || m.Node.Addr != "m7.us:7471" {
				t.Errorf("server %s asks where m7 is: %+v, %v", s.Node.Name, m, err)
			}
			if _, err := s.Fleet.CellMember(w.Ctx, "m99"); !errors.Is(err, starling.ErrNotFound) {
				t.Errorf("server %s asks where m99 is: %v", s.Node.Name, err)
			}
			var cells []starling.CellProgress
			testenv.Until(w.T, patience, "asking for all cells", func() bool { cells, err = s.Fleet.DeploymentCells(w.Ctx, id, ""); return err == nil && len(cells) == 6 })
			if err != nil || len(cells) != 6 || cells[0].Alive != 2 || cells[0].Counts.Target != 2 || cells[0].SilentMS < 0 || len(cells[0].Speakers) != 1 {
				t.Errorf("server %s: %+v, %v", s.Node.Name, cells, err)
			}
		}
		speakers[0].Is(starling.MachineStaged)
		if d := w.Await(id, starling.PhaseSucceeded); d.Machines.Healthy != 12 {
			t.Errorf("%+v", d.Machines)
		}
	})
}
