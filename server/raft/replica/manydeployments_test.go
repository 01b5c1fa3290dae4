package replica_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// crowd is a region with many deployments at once: state machine, lease queue, decisions and boards
// are the real ones; workers, caches and machines take the time that chance gives them.
type crowd struct {
	*servertest.Bench
	term     *replica.Term
	rng      *rand.Rand
	machines []string
	workers  map[string]*crowdJob
	placedAt map[starling.Digest]time.Time
	busiest  int // deployments under way at once
}

type crowdJob struct {
	*rpc.Job
	ends time.Time
}

func newCrowd(t *testing.T, machines, workers int) *crowd {
	nodes := servertest.MachineNodes("us", machines)
	c := &crowd{rng: rand.New(rand.NewPCG(1, 2)), machines: servertest.Names(nodes), workers: map[string]*crowdJob{}, placedAt: map[starling.Digest]time.Time{}}
	nodes = append(nodes, servertest.Node("us", "c1", starling.RoleCache), servertest.Node("us", "c2", starling.RoleCache))
	for i := range workers {
		w := fmt.Sprintf("w%02d", i)
		c.workers[w] = nil
		nodes = append(nodes, servertest.Node("us", w, starling.RoleWorker))
	}
	c.Bench = servertest.NewBench(t, "us", nil, nodes...)
	c.term = c.Elect()
	return c
}

// step is two seconds of everybody's work, and a look.
func (c *crowd) step() {
	now := c.Clock.Now()
	for _, w := range slices.Sorted(maps.Keys(c.workers)) {
		client, job := servertest.ClientOf(c.Server, servertest.Node("us", w, starling.RoleWorker)), c.workers[w]
		switch {
		case job == nil:
			got, err := client.Lease(context.Background(), rpc.LeaseRequest{})
			if err != nil {
				c.T.Fatal(err)
			}
			if got != nil {
				c.workers[w] = &crowdJob{got, now.Add(time.Duration(20+c.rng.IntN(30)) * time.Second)}
			}
		case now.Before(job.ends):
			if err := client.Heartbeat(context.Background(), job.Deployment, rpc.HeartbeatRequest{Lease: job.Lease}); err != nil {
				c.T.Fatal(err)
			}
		default:
			art := starling.Artifact{Digest: c.Blobs.Built(job.Deployment), Bytes: 10, Files: 1, Chunks: 10}
			if err := client.Complete(context.Background(), job.Deployment, rpc.CompleteRequest{Lease: job.Lease, Artifact: art}); err != nil {
				c.T.Fatal(err)
			}
			c.workers[w] = nil
		}
	}
	c.caches(now)
	c.activate()
	c.Look(c.term)
	under := 0
	for _, d := range c.FSM.View().Active() {
		if d.Phase != starling.PhaseQueued {
			under++
		}
	}
	c.busiest = max(c.busiest, under)
	c.checkWants()
	c.Clock.Advance(2 * time.Second)
}

// checkWants holds that what is looked at again only where it has changed is what one finds who
// looks at everything.
func (c *crowd) checkWants() {
	c.T.Helper()
	fresh := control.NewLeaderState(c.term.State.Conf, c.term.State.Since)
	fresh.WantList.Update(c.FSM.View(), fresh.Dirs, &fresh.Stored, "us", 2)
	c.term.State.WantList.Update(c.FSM.View(), c.term.State.Dirs, &c.term.State.Stored, "us", 2)
	if want := fresh.Wants().Wants; !reflect.DeepEqual(c.term.State.Wants().Wants, want) {
		c.T.Fatalf("wanted are %d artifacts, not those %d:\n%+v\n%+v", len(c.term.State.Wants().Wants), len(want), c.term.State.Wants().Wants, want)
	}
}

// caches hold an artifact half a minute after it is wanted.
func (c *crowd) caches(now time.Time) {
	var holds []rpc.CacheHold
	for _, w := range c.term.State.Wants().Wants {
		at, known := c.placedAt[w.Artifact]
		if !known {
			at = now.Add(30 * time.Second)
			c.placedAt[w.Artifact] = at
		}
		hold := rpc.CacheHold{Artifact: w.Artifact, ChunksTotal: 10, Caches: []string{"c1", "c2"}}
		if !now.Before(at) {
			hold.ChunksDone, hold.Complete = 10, true
		}
		holds = append(holds, hold)
	}
	for _, name := range []string{"c1", "c2"} {
		if err := c.term.State.CacheReport(rpc.CacheReport{Name: name, Holds: holds}, now); err != nil {
			c.T.Fatal(err)
		}
	}
}

// activate lets one machine in three come along with each of its goals.
func (c *crowd) activate() {
	v := c.FSM.View()
	var reports []starling.MachineReport
	for _, m := range c.machines {
		for _, d := range v.Active() {
			g, ok := v.Goal(d.App)
			if !ok || d.Generation.IsZero() || c.rng.IntN(3) > 0 {
				continue
			}
			state := starling.MachineStaged
			if servertest.Due(g, "us", m) {
				state = starling.MachineHealthy
			}
			reports = append(reports, starling.MachineReport{Node: m, App: g.App, State: state, Running: g.Artifact})
		}
	}
	c.Say(c.term, reports...)
}

// A burst of 170 deployments within minutes, of 70 apps that all run on the same
// machines, and 30 more of one app: 50 are under way at once, each app's own go one after
// the other, all but the crowded app's succeed within the half hour, a hotfix that comes
// last is the first of those queued to be built and among the first to end, and nothing is left in memory.
func TestManyDeploymentsAtOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := newCrowd(t, 12, 15)
	const apps, burst, crowded = 70, 170, 30
	waves := func(a *starling.App) {
		a.Deploy.Strategy.Waves, a.Deploy.Strategy.Bake = []string{"10%", "100%"}, starling.Duration(20*time.Second)
	}
	for i := range apps {
		c.App(fmt.Sprintf("app-%02d", i), waves)
	}
	c.App("crowded", waves)
	c.App("hot", waves)
	for i := range crowded {
		c.Submit(fmt.Sprintf("crowded-%02d", i), "crowded", starling.Digest{})
	}
	for i := range burst {
		c.Submit(fmt.Sprintf("d%03d", i), fmt.Sprintf("app-%02d", i%apps), starling.Digest{})
		if i%10 == 9 {
			c.step()
		}
	}
	for range 20 {
		c.step()
	}
	queued := map[string]bool{}
	for _, d := range c.FSM.View().Active() {
		if d.Phase == starling.PhaseQueued {
			queued[d.ID] = true
		}
	}
	c.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "hotfix", App: "hot", SHA: fmt.Sprintf("%040x", 1), Priority: starling.MaxPriority})
	if len(queued) < 100 {
		t.Fatalf("only %d are queued when the hotfix comes", len(queued))
	}
	for steps := 0; len(c.FSM.View().Active()) > 0; steps++ {
		c.step()
		if h := c.Deployment("hotfix"); !h.Phase.Terminal() {
			sooner := 0
			for id := range queued {
				d := c.Deployment(id)
				if d.Phase.Terminal() {
					sooner++
				}
				if d.Attempt > 0 && h.Attempt == 0 {
					t.Fatalf("%s is built before the hotfix", id)
				}
			}
			if sooner > len(c.workers)/3 {
				t.Fatalf("%d of those queued ended before the hotfix, which is %s", sooner, h.Phase)
			}
		}
		if steps > 1000 {
			t.Fatal("they do not end")
		}
	}
	ends := map[starling.Phase]int{}
	for i := range burst {
		d := c.Deployment(fmt.Sprintf("d%03d", i))
		if ends[d.Phase]++; d.Phase != starling.PhaseSucceeded {
			t.Errorf("%s %s: %s", d.ID, d.Phase, d.Reason)
		}
	}
	if c.busiest < 50 {
		t.Errorf("%d were under way at once, want 50", c.busiest)
	}
	h := c.Deployment("hotfix")
	t.Logf("%d under way at once; %v; the hotfix took %s; the crowded app's last: %s", c.busiest, ends,
		h.EndedAt.Sub(h.CreatedAt), c.Deployment(fmt.Sprintf("crowded-%02d", crowded-1)).Reason)
	c.nothingIsLeft()
}

// nothingIsLeft holds that what the leader remembers is of what is under way alone.
func (c *crowd) nothingIsLeft() {
	c.T.Helper()
	c.Look(c.term)
	for what, n := range map[string]int{
		"heartbeats": len(c.term.State.Builds.Heard), "drafts": len(c.term.State.Drafts.Builds), "reports": len(c.term.State.HomeReports.Reports),
		"bakes": len(c.term.State.Decider.Baked), "checkpoints": len(c.term.State.Decider.Kept), "refusals": len(c.term.State.Refusals),
	} {
		if n > 0 {
			c.T.Errorf("%d %s are remembered of nothing", n, what)
		}
	}
}
