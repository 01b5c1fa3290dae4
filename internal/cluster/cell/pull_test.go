package cell

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// peerClient calls a member's handler as the machine of that name.
func peerClient(to *machine, name string) *rpc.Client {
	id := &starling.Identity{Region: "us", Name: name, Roles: []starling.Role{starling.RoleMachine}}
	return &rpc.Client{HTTP: &http.Client{Transport: inProcess{to.Handler(), id}}}
}

func TestPostsAreOrderedBySequenceNumber(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all, g := rollout(w, "c1", 2)
		speaker, m := w.speaker("c1"), all[0]
		if m == speaker {
			m = all[1]
		}
		future := nextSeq(0, time.Now().Add(time.Hour))
		for _, post := range []struct {
			name    string
			seq     uint64
			state   starling.MachineState
			healthy bool
		}{
			{"a late post", 1, starling.MachineFailed, true},
			{"a post of an older agent", 0, starling.MachineFailed, false},
			{"a post from before the clock was set back", future, starling.MachineHealthy, true},
		} {
			r := starling.MachineReport{Node: m.node.Name, App: g.App, Generation: g.Generation, State: post.state}
			if _, err := peerClient(speaker, m.node.Name).ReportToCell(t.Context(), m.node.Addr, post.seq, []starling.MachineReport{r}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if w.healthy(2) != post.healthy {
				t.Fatalf("after %s: want healthy = %t", post.name, post.healthy)
			}
		}
		say(g, starling.MachineFailed, m)
		w.await(time.Second, "a report with the clock set back", func() bool { return !w.healthy(2) })
	})
}

func TestOnlyMembersPullReports(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all, _ := rollout(w, "c1", 2)
		member := peerClient(all[0], all[1].node.Name)
		got, err := member.PullReports(t.Context(), []string{"unknown", "web"})
		if err != nil || got.Seq == 0 || len(got.Reports) != 1 || got.Reports[0].State != starling.MachineHealthy {
			t.Errorf("a member: %+v, %v", got, err)
		}
		if _, err := member.PullReports(t.Context(), make([]string, maxAppsPerPull+1)); !starling.IsInvalid(err) {
			t.Errorf("too many apps: %v", err)
		}
		if _, err := peerClient(all[0], "stranger").PullReports(t.Context(), []string{"web"}); !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("a machine of another cell: %v", err)
		}
	})
}

func TestSlowSpeakerPullsLessProgress(t *testing.T) {
	g, start := goalOf("web", 2), time.Now()
	for _, c := range []struct {
		name       string
		state      starling.MachineState
		goal       *starling.Goal
		took, want time.Duration
	}{
		{"a fast speaker", starling.MachineFetching, g, time.Millisecond, 3 * time.Second},
		{"a slow speaker", starling.MachineFetching, g, 250 * time.Millisecond, 4 * time.Second},
		{"before the machine counts as stalled", starling.MachineFetching, g, 2 * time.Second, 7500 * time.Millisecond},
		{"a report that was posted", starling.MachineFetching, g, time.Minute, 3 * time.Second},
		{"a missed goal", starling.MachineFetching, &starling.Goal{}, time.Second, 3 * time.Second},
		{"an activation", starling.MachineActivating, g, time.Second, 3 * time.Second},
	} {
		tally := NewTally("us")
		report := starling.MachineReport{State: c.state, Generation: c.goal.Generation}
		tally.app("web").awaited = []*entry{{pulledAt: start.Add(-c.took), at: start, report: report}}
		early, _ := tally.overdue([]*starling.Goal{g}, start.Add(c.want-time.Millisecond))
		due, _ := tally.overdue([]*starling.Goal{g}, start.Add(c.want))
		if len(early) != 0 || len(due) != 1 {
			t.Errorf("%s: the next pull is not after %s", c.name, c.want)
		}
	}
}
