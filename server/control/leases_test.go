package control

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
)

func TestGrantAnswersEachRequest(t *testing.T) {
	job := &starling.Deployment{ID: "d1", Lease: 7}
	for name, c := range map[string]struct {
		once     bool
		result   raftfsm.Result
		proposal error
		want     workers.LeaseAnswer
	}{
		"a job":                        {result: raftfsm.Result{Deployment: job}, want: workers.LeaseAnswer{Job: job}},
		"another was faster":           {want: workers.LeaseAnswer{Again: true}},
		"a request that does not wait": {once: true},
		"a refused command":            {result: raftfsm.Result{Err: starling.ErrConflict}, want: workers.LeaseAnswer{Err: starling.ErrConflict}},
		"a failed proposal":            {proposal: starling.ErrNotLeader, want: workers.LeaseAnswer{Err: starling.ErrNotLeader}},
	} {
		now := time.Unix(1e9, 0)
		r, request := NewLeaderState(LeaderConfig{}, now), workers.NewLeaseWaiter("w1/0", nil, c.once)
		r.Grant([]*workers.LeaseWaiter{request}, []raftfsm.Result{c.result}, c.proposal, now)
		got, again, answered, err := request.Answer()
		if heard := !r.Builds.LastBeat("d1", 7).IsZero(); !answered || got != c.want.Job || again != c.want.Again || !errors.Is(err, c.want.Err) || heard != (got != nil) {
			t.Errorf("%s: job %v, again %t, answered %t, heard %t, error %v", name, got, again, answered, heard, err)
		}
	}
}

func TestABuildIsRequeuedAfterTenSecondsOfSilence(t *testing.T) {
	w := newWorld(t, 0)
	id := w.submit(raftfsm.Submit{App: "web"})
	lease := w.lease(id).Lease
	w.advance(10 * time.Second)
	w.check(w.leader.Heartbeat(w.view(), "w1", id, rpc.HeartbeatRequest{Lease: lease}, w.Now))
	w.advance(10 * time.Second)
	w.wantPhase(id, starling.PhaseBuilding)
	w.advance(time.Second)
	w.wantPhase(id, starling.PhaseQueued)
	wantText(t, w.why(id), "did not finish on w1", "no heartbeat for its build")

	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	w.settle()
	if failed := w.leader.Workers.FailedOn(id); len(failed) > 0 {
		t.Errorf("after its end, the leader remembers %v", failed)
	}
}

func TestANewLeaderGivesEveryBuildAFreshLease(t *testing.T) {
	w := newWorld(t, 0)
	id := w.lease(w.submit(raftfsm.Submit{App: "web"})).ID
	w.skip(time.Minute)
	w.elect(w.testRegion)
	w.advance(10 * time.Second)
	w.wantPhase(id, starling.PhaseBuilding)
	w.advance(time.Second)
	w.wantPhase(id, starling.PhaseQueued)
}

func TestAJobThatIsNotAcknowledgedWithinThreeSecondsIsRequeued(t *testing.T) {
	for name, offset := range map[string]uint64{"the present lease": 0, "an earlier lease": 1} {
		t.Run(name, func(t *testing.T) {
			w, hooked := newHookWorld(t, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}}})
			built := w.submit(raftfsm.Submit{App: "api"})
			w.leader.Builds.Offer(built, w.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}).Deployment.Lease-offset, w.Now)
			w.leader.Hooks.Offer(workers.HookKey(hooked, "pre.deployment"), w.leaseHomeHook(hooked, "pre.deployment")-offset, w.Now)
			for _, step := range []struct {
				after  time.Duration
				leased bool
			}{{3 * time.Second, true}, {time.Second, offset > 0}} {
				w.advance(step.after)
				build, hook := w.deployment(built).Phase, w.deployment(hooked).Hook("pre.deployment").State
				if (build == starling.PhaseBuilding) != step.leased || (hook == starling.HookRunning) != step.leased {
					t.Errorf("after another %s, the build is %s and the hook %s", step.after, build, hook)
				}
			}
		})
	}
}

func TestOnlyTheHolderOfALeaseMayRenewOrCompleteIt(t *testing.T) {
	w := newWorld(t, 0)
	west := w.addRegion("west", 0)
	running, ended := w.lease(w.submit(raftfsm.Submit{App: "web"})), w.lease(w.submit(raftfsm.Submit{App: "api"}))
	queued := w.submit(raftfsm.Submit{App: "docs"})
	w.finishBuild(ended.ID)
	w.round()
	for name, c := range map[string]struct {
		at              *testRegion
		worker, id      string
		lease           uint64
		renew, complete error // the state machine judges a completion that is not in force
	}{
		"the holder":                    {w.testRegion, "w1", running.ID, running.Lease, nil, nil},
		"another worker":                {w.testRegion, "w2", running.ID, running.Lease, starling.ErrForbidden, starling.ErrForbidden},
		"an unknown deployment":         {w.testRegion, "w1", "d9", running.Lease, starling.ErrNotFound, starling.ErrNotFound},
		"an earlier lease":              {w.testRegion, "w1", running.ID, running.Lease - 1, starling.ErrFenced, nil},
		"an earlier lease of another":   {w.testRegion, "w2", running.ID, running.Lease - 1, starling.ErrFenced, starling.ErrFenced},
		"a retry after the build's end": {w.testRegion, "w1", ended.ID, ended.Lease, starling.ErrFenced, nil},
		"no lease":                      {w.testRegion, "w1", queued, 0, starling.ErrFenced, starling.ErrFenced},
		"another region":                {west, "w1", running.ID, running.Lease, starling.ErrFenced, nil},
	} {
		renew := c.at.leader.Heartbeat(c.at.view(), c.worker, c.id, rpc.HeartbeatRequest{Lease: c.lease}, w.Now)
		_, inForce, complete := c.at.leader.Complete(c.at.view(), c.worker, c.id, rpc.CompleteRequest{Lease: c.lease})
		if !errors.Is(renew, c.renew) || !errors.Is(complete, c.complete) || inForce != (c.renew == nil) {
			t.Errorf("%s: heartbeat: %v; completion: %v, in force: %t", name, renew, complete, inForce)
		}
	}
}

func TestACompletionTakesOnlyTheResolvedCommitFromTheWorker(t *testing.T) {
	asked, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for name, c := range map[string]struct {
		submit      raftfsm.Submit
		told, found string
	}{
		"the submitted commit":      {raftfsm.Submit{SHA: asked}, asked, ""},
		"another commit":            {raftfsm.Submit{SHA: asked}, other, other},
		"no commit":                 {raftfsm.Submit{SHA: asked}, "main", ""},
		"a ref":                     {raftfsm.Submit{Ref: "main"}, other, other},
		"a ref that gave no commit": {raftfsm.Submit{Ref: "main"}, "main", "main"}, // for the state machine to refuse
	} {
		w := newWorld(t, 0)
		c.submit.App = "web"
		d := w.lease(w.submit(c.submit))
		told := starling.Artifact{SHA: c.told, App: "api", Region: "west", Actor: "mallory"}
		done, _, err := w.leader.Complete(w.view(), "w1", d.ID, rpc.CompleteRequest{Lease: d.Lease, Artifact: told, UploadMS: -1})
		if a := done.Artifact; err != nil || done.SHA != c.found || done.UploadMS != 0 || a.App != "web" || a.Region != "east" || a.Actor != "test" || a.SHA != c.submit.SHA {
			t.Errorf("%s: %+v, %v", name, done, err)
		}
	}
}

func TestAnUploadIsShownAndItsDraftKeptUntilTheBuildEnds(t *testing.T) {
	w := newWorld(t, 0)
	d := w.lease(w.submit(raftfsm.Submit{App: "web"}))
	w.advance(5 * time.Second)
	beat := rpc.HeartbeatRequest{Lease: d.Lease, UploadMS: 2000, Draft: rpc.Draft{Head: starling.Digest{1}, Pages: 1}}
	w.check(w.leader.Heartbeat(w.view(), "w1", d.ID, beat, w.Now))
	if times := w.leader.Live(w.view(), d, w.Now).Times; len(times) != 1 || times[0].UploadMS != 3000 {
		t.Errorf("an upload that began after 3 s: %+v", times)
	}
	done, _, err := w.leader.Complete(w.view(), "w1", d.ID, rpc.CompleteRequest{Lease: d.Lease, Artifact: testArtifact("v1"), UploadMS: 2000, Sandboxed: true, Reused: true})
	if err != nil || done.UploadMS != 2000 || !done.Sandboxed || !done.Reused {
		t.Errorf("%+v, %v", done, err)
	}
	w.finishBuild(d.ID)
	w.settle()
	if drafts := w.leader.Batch(w.view(), 0).Drafts; len(drafts) > 0 {
		t.Errorf("after the build: %+v", drafts)
	}
}

func TestACompletionClaimsNoSandboxOrReuseThatTheWorkerDidNot(t *testing.T) {
	w := newWorld(t, 0)
	d := w.lease(w.submit(raftfsm.Submit{App: "web"}))
	if done, _, err := w.leader.Complete(w.view(), "w1", d.ID, rpc.CompleteRequest{Lease: d.Lease}); err != nil || done.Sandboxed || done.Reused {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestAnOfferOfAJobThatIsGoneIsNotRequeued(t *testing.T) {
	w := newWorld(t, 0)
	queued := w.submit(raftfsm.Submit{App: "web"})
	for _, id := range []string{queued, "d9"} {
		w.leader.Builds.Offer(id, 0, w.Now)
		w.leader.Hooks.Offer(workers.HookKey(id, "pre.deployment"), 0, w.Now)
	}
	w.skip(4 * time.Second)
	if got := w.leader.unacknowledged(w.view(), &Observations{Now: w.Now}); len(got) > 0 {
		t.Errorf("%+v", got)
	}
}
