package jobs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// build has one worker build all that is queued, a job at a time, with a minute for each,
// and returns the jobs in their order. Between two jobs it calls meanwhile.
func build(b *servertest.Bench, queue *workers.LeaseQueue, most int, meanwhile func(done int)) (order []string) {
	b.T.Helper()
	for len(order) < most {
		meanwhile(len(order))
		queue.Add(askOf("w1/0"))
		batch := queue.Take(b.FSM.View())
		if len(batch) == 0 {
			break
		}
		d := granted(b, batch)[0].Deployment
		queue.Done(batch)
		b.Clock.Advance(time.Minute)
		b.Must(raftfsm.TypeJobFail, raftfsm.JobFail{ID: d.ID, Lease: d.Lease, Reason: "it was enough"})
		order = append(order, d.ID)
	}
	return order
}

// Five apps have 40 jobs queued each, all older than the one job of another app.
func TestNoAppsQueueStarvesAnother(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	const apps, each = 5, 40
	for i := range each {
		for a := range apps {
			if i == 0 {
				b.App(fmt.Sprintf("busy-%d", a), nil)
			}
			b.Submit(fmt.Sprintf("busy-%d-%d", a, i), fmt.Sprintf("busy-%d", a), starling.Digest{})
		}
		b.Clock.Advance(time.Second)
	}
	b.App("calm", nil)
	for _, after := range []int{0, 17, 40} { // each time another leader, who knows nothing of before
		id := fmt.Sprintf("calm-%d", after)
		order := build(b, workers.NewLeaseQueue(), after+2*apps, func(done int) {
			if done == after {
				b.Submit(id, "calm", starling.Digest{})
			}
		})
		if at := slices.Index(order, id); at < 0 || at-after > apps {
			t.Errorf("the calm app's job came after %d others: %v", at-after, order)
		}
	}
}

// While there are workers enough nobody needs to pick, and entries stay as they were.
func TestNothingIsPickedWithoutNeed(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	queueJobs(b, 0, 3)
	queue := workers.NewLeaseQueue()
	for i := range 3 {
		queue.Add(askOf(fmt.Sprintf("w1/%d", i)))
	}
	for _, a := range queue.Take(b.FSM.View()) {
		if a.Pick != "" {
			t.Errorf("%s picked %s", a.Worker, a.Pick)
		}
	}
	if len(queue.Line.Heads) != 0 {
		t.Errorf("%d apps are remembered", len(queue.Line.Heads))
	}
}

// Priority first, then who is due first; several workers get different jobs, also while
// the state does not show the first leases yet.
func TestJobsGoByPriorityAndDueTime(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	deadline := func(d time.Duration) func(*starling.App) {
		return func(a *starling.App) { a.Deploy.Deadline = starling.Duration(d) }
	}
	b.App("slow", deadline(2*time.Hour))
	b.App("usual", deadline(30*time.Minute))
	b.App("quick", deadline(10*time.Minute))
	b.App("hotfix", deadline(2*time.Hour))
	b.App("more", deadline(3*time.Hour))
	for _, app := range []string{"slow", "usual", "quick"} {
		b.Submit(app, app, starling.Digest{})
		b.Clock.Advance(time.Minute)
	}
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "hotfix", App: "hotfix", SHA: strings.Repeat("a", 40), Priority: 100})
	b.Submit("more", "more", starling.Digest{})
	queue := workers.NewLeaseQueue()
	var order []string
	for i := range 4 { // in one entry each, none of them committed yet
		queue.Add(askOf(fmt.Sprintf("w%d/0", i)))
		for _, a := range queue.Take(b.FSM.View()) {
			order = append(order, a.Pick)
		}
	}
	if want := []string{"hotfix", "quick", "usual", "slow"}; !slices.Equal(order, want) {
		t.Errorf("picked %v, want %v", order, want)
	}
}

func TestJobLineForgetsIdleApps(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	l := workers.JobLine{Heads: map[string]workers.JobHead{}}
	for i := range workers.MaxIdleHeads + 10 {
		l.Heads[fmt.Sprintf("gone-%d", i)] = workers.JobHead{}
	}
	queueJobs(b, 0, 2)
	if l.Order(b.FSM.View(), nil); len(l.Heads) != 2 {
		t.Errorf("%d apps are remembered", len(l.Heads))
	}
}
