package jobs_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func setStanding(t *testing.T, b *servertest.Bench, c starling.StandingChange) {
	t.Helper()
	if _, err := b.Server.Fleet.SetStanding(t.Context(), "ann", c); err != nil {
		t.Fatal(err)
	}
}

func drain(name string) starling.StandingChange {
	return starling.StandingChange{Name: name, To: starling.StandingDraining}
}

func undrain(name string) starling.StandingChange {
	return starling.StandingChange{Name: name, To: starling.StandingActive, From: starling.StandingDraining}
}

func wantJobs(t *testing.T, b *servertest.Bench, worker string, ids ...string) {
	t.Helper()
	if d, err := b.Server.Fleet.Node(t.Context(), worker); err != nil || !slices.Equal(d.Worker.Jobs, ids) {
		t.Fatalf("%+v, %v, want jobs %v", d, err, ids)
	}
}

func TestDrainedWorkerFinishesItsBuildAndGetsNoMore(t *testing.T) {
	b, _, w := withWorkers(t, 1)
	job := wantLease(t, w[0], "d1")
	setStanding(t, b, drain("w0"))
	wantJobs(t, b, "w0", "d1")
	if err := servertest.Complete(t, b, w[0], job, job.SHA); err != nil {
		t.Fatal(err)
	}
	wantJobs(t, b, "w0")

	b.Depose()
	b.Elect()
	queueBuild(b, "d2")
	wantLease(t, w[0], "")
	servertest.Contains(t, whyText(t, b, "d2"), "cordoned or draining (w0)")
	servertest.Contains(t, servertest.Text(t, b.PlanOf("d2").WaitsFor), "cordoned or draining (w0)")
	if _, err := b.Server.Jobs.Repository(t.Context(), "app-d2", ""); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a lookup: %v", err)
	}
	if got := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{State: "draining"}); len(got) != 1 {
		t.Errorf("draining nodes: %+v", got)
	}
	setStanding(t, b, undrain("w0"))
	wantLease(t, w[0], "d2")
}

func TestDrainedWorkerDoesNotRegainItsBuildAfterARestart(t *testing.T) {
	b, _, w := withWorkers(t, 2)
	wantLease(t, w[0], "d1")
	setStanding(t, b, drain("w0"))
	wantLease(t, w[0], "")
	wantLease(t, w[1], "d1")
}

func nodeNotes(t *testing.T, b *servertest.Bench, id string) string {
	t.Helper()
	why, err := b.Server.Status.Why(t.Context(), id, "", "")
	if err != nil {
		t.Fatal(err)
	}
	return servertest.Text(t, why.NodeNotes)
}

func TestRetryDoesNotWaitForADrainedWorker(t *testing.T) {
	b, _, w := withWorkers(t, 2)
	setStanding(t, b, drain("w1"))
	failBuild(t, w[0], "d1", &rpc.WorkerFault{})
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)
	servertest.Contains(t, nodeNotes(t, b, "d1"), "ran on worker w0.")
}

func TestDrainedWorkerGetsNoHook(t *testing.T) {
	b, term, w := servertest.UntilHook(t, servertest.WithHooks)
	b.Look(term)
	name := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleWorker})[0].Name
	job := servertest.TakeHook(t, w, "pre.deployment")
	setStanding(t, b, drain(name))
	wantJobs(t, b, name, "d1")
	endHook(t, w, job, "")
	if job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{}); job != nil || err != nil {
		t.Fatalf("leased %+v, %v", job, err)
	}
	servertest.Contains(t, whyText(t, b, "d1"), "cordoned or draining")
	setStanding(t, b, undrain(name))
	servertest.TakeHook(t, w, "pre.region.us")
}

func TestDrainOfANodeWithBothRoles(t *testing.T) {
	node := servertest.Node("us", "both", starling.RoleWorker, starling.RoleMachine)
	b := servertest.NewBench(t, "us", nil, node)
	b.Look(b.Elect())
	w, change := servertest.ClientOf(b.Server, node), drain("both")
	queueBuild(b, "d1")
	setStanding(t, b, change)
	failBuild(t, w, "d1", nil) // only the machine is drained

	queueBuild(b, "d2")
	change.Worker = true
	setStanding(t, b, change)
	wantLease(t, w, "")
	setStanding(t, b, undrain("both"))
	wantLease(t, w, "d2")
}

func TestBuildWorkersSelectsByTag(t *testing.T) {
	plain, gpu := servertest.Node("us", "plain", starling.RoleWorker), servertest.Node("us", "gpu", starling.RoleWorker)
	gpu.Tags = map[string]string{"tools": "cuda"}
	b := servertest.NewBench(t, "us", nil, gpu, plain)
	term := b.Elect()
	for _, tools := range []string{"missing", "cuda"} {
		b.App(tools, func(a *starling.App) { a.Build.Workers = "tools == " + tools })
		b.Submit(tools, tools, starling.Digest{})
	}
	queueBuild(b, "any")
	w := servertest.ClientOf(b.Server, plain)
	wantLease(t, w, "any")
	failBuild(t, w, "any", nil) // leased again, as after a restart
	wantLease(t, w, "")
	wantLease(t, servertest.ClientOf(b.Server, gpu), "cuda")

	const want = "live worker matches the app's build.workers"
	servertest.Contains(t, whyText(t, b, "missing"), want)
	servertest.Contains(t, servertest.Text(t, b.PlanOf("missing").WaitsFor), want)
	b.Clock.Advance(24 * time.Hour)
	b.Look(term)
	servertest.Contains(t, b.Deployment("missing").Reason, want)
}

func TestHostFaultsAreNamedAndExcludeNobody(t *testing.T) {
	b, term, w := withWorkers(t, 3)
	report := func(i int, offset time.Duration, shortage string) {
		if _, err := rpc.RouteCertificates.Call(t.Context(), w[i], rpc.CertificateReport{Clock: term.Now().Add(offset), Shortage: shortage}); err != nil {
			t.Fatal(err)
		}
	}
	for _, leaderBehind := range []time.Duration{0, 48 * time.Hour} {
		report(0, leaderBehind-2*time.Hour, "")
		report(1, leaderBehind, "no_inodes")
		report(2, leaderBehind, "from_a_later_release")
		for _, text := range []string{nodeNotes(t, b, "d1"), servertest.Text(t, b.Server.Status.Warnings())} {
			servertest.Contains(t, text, "node w0 has a wrong clock", "node w1 has run out of inodes")
		}
		nodes := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleWorker})
		for i, want := range []string{"its clock is 2h0m0s behind", "it has run out of inodes", ""} {
			if nodes[i].Problem != want || nodes[i].Fault != "" {
				t.Errorf("%+v, want the problem %q", nodes[i], want)
			}
		}
	}
	if job := wantLease(t, w[0], "d1"); !job.Now.Equal(term.Now()) {
		t.Errorf("the job's time is %s", job.Now)
	}
	for i := range w {
		report(i, 0, "")
	}
	if got := term.State.HostFaults(b.FSM.View(), term.Now()); len(got) > 0 {
		t.Errorf("after the repair: %+v", got)
	}
}
