package pushes_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/pushes"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// pusher is a GitLab repository whose webhook a bench has, and a worker that builds for it.
type pusher struct {
	*servertest.Bench
	term   *replica.Term
	hook   *starling.IssuedWebhook
	worker *rpc.Client
}

func newPusher(t *testing.T, change func(*starling.App)) *pusher {
	t.Helper()
	b := servertest.OneRegion(t, 1)
	t.Cleanup(b.Server.Replica.Poster.Close)
	term := b.Elect()
	b.App("web", func(a *starling.App) {
		a.Source.Branch = "main"
		if change != nil {
			change(a)
		}
	})
	hook, err := b.Server.Pushes.CreateWebhook(t.Context(), "ann", starling.NewWebhook{Name: "gl", Kind: starling.WebhookGitLab})
	if err != nil {
		t.Fatal(err)
	}
	return &pusher{b, term, hook, servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))}
}

// commit returns the ID of a commit by its number.
func commit(n int) string { return fmt.Sprintf("%040x", n) }

// tell is GitLab's word, under a key, that the branch went from one commit to another; 0 is none.
func (p *pusher) tell(key string, before, after int) (*starling.PushOutcome, error) {
	h := http.Header{}
	h.Set("X-Gitlab-Event", "Push Hook")
	h.Set("X-Gitlab-Token", p.hook.Secret)
	h.Set("Idempotency-Key", key)
	body := fmt.Sprintf(`{"ref":"refs/heads/main","before":%q,"after":%q,"project":{"git_http_url":"https://git.example/web"}}`, commit(before), commit(after))
	return p.Server.Pushes.ReceivePush(p.T.Context(), "gl", h, []byte(body))
}

// deploys tells of a push and returns its deployment.
func (p *pusher) deploys(key string, before, after int) starling.PushDeployment {
	p.T.Helper()
	out, err := p.tell(key, before, after)
	if err != nil || len(out.Deployments) != 1 {
		p.T.Fatalf("%d to %d: %+v, %v", before, after, out, err)
	}
	return out.Deployments[0]
}

func (p *pusher) job() *rpc.Job {
	p.T.Helper()
	job, err := p.worker.Lease(p.T.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		p.T.Fatalf("%+v, %v", job, err)
	}
	return job
}

// build has a worker build the next job, and all machines run it.
func (p *pusher) build() {
	p.T.Helper()
	job := p.job()
	if err := servertest.Complete(p.T, p.Bench, p.worker, job, job.SHA); err != nil {
		p.T.Fatal(err)
	}
	p.RollOut(p.term, job.Deployment, "m0")
}

func (p *pusher) fail(job *rpc.Job, req rpc.FailRequest) {
	p.T.Helper()
	req.Lease = job.Lease
	if err := p.worker.Fail(p.T.Context(), job.Deployment, req); err != nil {
		p.T.Fatal(err)
	}
}

// A push that is told after that of a newer commit is cancelled by the worker that sees the
// branch, also once a new leader knows of neither.
func TestPushesToldLate(t *testing.T) {
	p := newPusher(t, nil)
	p.deploys("k3", 2, 3)
	p.build()
	for _, n := range []int{1, 2} {
		p.Depose()
		p.term = p.Elect()
		late := p.deploys(fmt.Sprint("k", n), n-1, n)
		job := p.job()
		if job.SHA != commit(n) || !slices.Equal(job.Told, []string{commit(3)}) {
			t.Fatalf("%+v", job)
		}
		p.fail(job, rpc.FailRequest{Reason: "late", Newer: commit(3)})
		servertest.WantCause(t, p.Deployment(late.ID), starling.CauseLatePush)
		d := p.Deployment(late.ID)
		if servertest.WantPhase(t, d, starling.PhaseCancelled); !strings.Contains(d.Reason, commit(3)) {
			t.Errorf("reason: %s", d.Reason)
		}
	}
	if again := p.deploys("k1", 0, 1); again.Created {
		t.Error("told again, a late push is deployed")
	}
	// What comes after is built, and held against all that.
	p.deploys("k4", 3, 4)
	if job := p.job(); job.SHA != commit(4) || !slices.Equal(job.Told, []string{commit(3)}) {
		t.Errorf("%+v", job)
	}
}

// Of commits that were built before no worker sees the branch: who was its head until the
// push tells a revert by force push from a push that is told twice, or late.
func TestPushesOfBuiltCommits(t *testing.T) {
	p := newPusher(t, nil)
	for n := range 3 {
		p.deploys(fmt.Sprint("k", n+1), n, n+1)
		p.build()
	}
	newest := p.Server.Replica.Deployments(starling.DeploymentFilter{App: "web", Limit: 1})[0]
	if again := p.deploys("another hook's", 2, 3); again.Created || again.ID != newest.ID {
		t.Errorf("the newest, told by another webhook: %+v", again)
	}
	if out, err := p.tell("late", 1, 2); err != nil || len(out.Deployments) != 0 || !strings.Contains(out.Ignored, newest.ID) {
		t.Errorf("an older one under another key: %+v, %v", out, err)
	}
	back := p.deploys("back", 3, 2)
	if d := p.Deployment(back.ID); !back.Created || !d.CacheHit || d.SHA != commit(2) {
		t.Fatalf("the branch was forced back: %+v", d)
	}
	p.RollOut(p.term, back.ID, "m0")
	if forth := p.deploys("forth", 2, 3); !forth.Created {
		t.Error("and forth again: nothing is deployed")
	} else {
		p.RollOut(p.term, forth.ID, "m0")
	}
	if anew := p.deploys("anew", 0, 1); !anew.Created {
		t.Error("the branch was deleted and made anew of an old commit: nothing is deployed")
	}
}

// A push whose build found no commit is tried again when it is sent again; one that was built,
// or that somebody has cancelled or aborted, is not. The archive tells as well.
func TestPushesSentAgain(t *testing.T) {
	p := newPusher(t, nil)
	first := p.deploys("k", 0, 1)
	p.fail(p.job(), rpc.FailRequest{Reason: "commit is not in the repository: was it pushed?"})
	second := p.deploys("k", 0, 1)
	if !second.Created || second.ID == first.ID {
		t.Fatalf("after a failed fetch: %+v after %+v", second, first)
	}
	if again := p.deploys("k", 0, 1); again.Created || again.ID != second.ID {
		t.Errorf("while it is queued: %+v", again)
	}
	p.build()
	if again := p.deploys("k", 0, 1); again.Created || again.ID != second.ID {
		t.Errorf("after a success: %+v", again)
	}
	if _, err := p.tell("k", 1, 2); !servertest.ReusedKeyOf(err, second.ID) {
		t.Errorf("its key with another commit: %v", err)
	}
	for _, a := range []starling.Action{starling.ActionCancel, starling.ActionAbort} {
		ended := p.deploys(string(a), 1, 2)
		if _, err := p.Server.Deploy.Act(t.Context(), "ann", ended.ID, a, starling.ActionOptions{}); err != nil {
			t.Fatal(err)
		}
		if again := p.deploys(string(a), 1, 2); again.Created || again.ID != ended.ID {
			t.Errorf("after %s: %+v", a, again)
		}
	}
	for range pushes.MaxPushTries + 1 {
		if d := p.deploys("never", 2, 9); d.Created {
			p.fail(p.job(), rpc.FailRequest{Reason: "no such commit"})
		}
	}
	if n := len(p.Server.Replica.Deployments(starling.DeploymentFilter{App: "web"})); n != 2+2+pushes.MaxPushTries {
		t.Errorf("%d deployments", n)
	}
}

// A late push takes nothing from a newer one that waited in the queue, and was superseded by it.
func TestALatePushSupersedesNothing(t *testing.T) {
	p := newPusher(t, func(a *starling.App) { a.Deploy.Strategy.Queue = starling.QueueLatest })

	newer := p.deploys("k2", 1, 2)
	late := p.deploys("k1", 0, 1)
	if d := p.Deployment(newer.ID); d.SupersededBy != late.ID {
		t.Fatalf("%+v", d)
	}
	job := p.job()
	if !slices.Equal(job.Told, []string{commit(2)}) {
		t.Fatalf("%+v", job)
	}
	p.fail(job, rpc.FailRequest{Reason: "late", Newer: commit(2)})
	servertest.WantPhase(t, p.Deployment(late.ID), starling.PhaseCancelled)
	if job := p.job(); job.SHA != commit(2) {
		t.Errorf("%+v", job)
	}
}

// In whichever order pushes are told, however many wait when a worker comes, the branch's head
// runs in the end.
func TestTheNewestCommitWinsInAnyOrder(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const head = 5
	rapid.Check(t, func(rt *rapid.T) {
		p := newPusher(t, func(a *starling.App) {
			a.Deploy.Strategy.Queue = rapid.SampledFrom([]starling.Queue{starling.QueueEvery, starling.QueueLatest}).Draw(rt, "queue")
		})
		defer p.Depose()

		work := func() bool {
			job, err := p.worker.Lease(t.Context(), rpc.LeaseRequest{})
			if err != nil {
				rt.Fatal(err)
			}
			if job == nil {
				return false
			}
			newest := job.SHA
			if job.SHA != commit(head) { // what a worker sees of a branch that only grows
				newest = slices.Max(append(job.Told, job.SHA))
			}
			if newest != job.SHA {
				p.fail(job, rpc.FailRequest{Reason: "late", Newer: newest})
				return true
			}
			if err := servertest.Complete(t, p.Bench, p.worker, job, job.SHA); err != nil {
				rt.Fatal(err)
			}
			p.RollOut(p.term, job.Deployment, "m0")
			return true
		}
		for _, n := range rapid.Permutation([]int{1, 2, 3, 4, head}).Draw(rt, "told") {
			for range rapid.IntRange(1, 2).Draw(rt, "times") {
				if _, err := p.tell(fmt.Sprint("k", n), n-1, n); err != nil {
					rt.Fatal(err)
				}
			}
			for range rapid.IntRange(0, 2).Draw(rt, "jobs") {
				work()
			}
		}
		for work() {
		}
		if r, ok := p.FSM.View().Release("web"); !ok || r.SHA != commit(head) {
			rt.Fatalf("%+v runs", r)
		}
	})
}

// What a push has made is found in the archive, too.
func TestPushesSentAgainLongAfter(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := newPusher(t, nil)
	p.Server.Replica.History.Recent = 100
	done := p.deploys("done", 0, 1)
	p.build()
	p.deploys("next", 1, 2) // what runs is not archived
	p.build()
	failed := p.deploys("failed", 2, 3)
	p.fail(p.job(), rpc.FailRequest{Reason: "no such commit"})
	p.Past(700)
	if p.Tidy(p.term) == 0 {
		t.Fatal("nothing was archived")
	}
	if _, ok := p.FSM.View().Deployment(done.ID); ok {
		t.Fatal("the push's deployment is not in the archive")
	}
	if again := p.deploys("done", 0, 1); again.Created || again.ID != done.ID {
		t.Errorf("%+v after %+v", again, done)
	}
	if again := p.deploys("failed", 2, 3); !again.Created || again.ID == failed.ID {
		t.Errorf("%+v after %+v", again, failed)
	}
	if job := p.job(); !slices.Equal(job.Told, []string{commit(2), commit(1)}) {
		t.Errorf("%+v", job)
	}
}

func TestUnrelatedPushHasItsCause(t *testing.T) {
	p := newPusher(t, nil)
	id := p.deploys("k", 0, 1).ID
	if err := p.Server.Pushes.CancelUnrelated(t.Context(), p.Deployment(id)); err != nil {
		t.Fatal(err)
	}
	servertest.WantCause(t, p.Deployment(id), starling.CauseUnrelatedPush)
}

func TestPushesDecideByCodeAndByText(t *testing.T) {
	for _, f := range []raftfsm.Finish{
		{Phase: starling.PhaseFailed, Reason: "aborted by ann"},
		{Phase: starling.PhaseFailed, Reason: "reworded", Cause: starling.CauseAborted},
		{Phase: starling.PhaseCancelled, Reason: "the push changes no file in source.paths"},
		{Phase: starling.PhaseCancelled, Reason: "reworded", Cause: starling.CauseUnrelatedPush},
	} {
		p := newPusher(t, nil)
		f.ID = p.deploys("k", 1, 2).ID
		p.Must(raftfsm.TypeFinish, f)
		key := "k"
		if f.Phase == starling.PhaseCancelled {
			key = "another webhook"
		}
		if again := p.deploys(key, 1, 2); again.Created || again.ID != f.ID {
			t.Errorf("after %+v: %+v", f, again)
		}
	}
}
