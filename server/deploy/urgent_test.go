package deploy_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// heldApp runs release "first" on two machines, and has a deployment "held" that cannot roll out.
type heldApp struct {
	*servertest.Bench
	term *replica.Term
}

var holds = map[string]func(*heldApp){
	"a freeze": func(a *heldApp) { a.freeze(); a.stage("held") },
	"an approval": func(a *heldApp) {
		a.Reapply(func(a *starling.App) { a.Deploy.Strategy.Approval = true })
		a.stage("held")
	},
	"a pause": func(a *heldApp) {
		a.submit(raftfsm.Submit{ID: "held"})
		a.Must(raftfsm.TypePause, raftfsm.Pause{ID: "held", Paused: true})
	},
}

func newHeldApp(t *testing.T) *heldApp {
	a := &heldApp{Bench: servertest.OneRegion(t, 2)}
	a.App("web", func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"100%"} })
	a.term = a.Elect()
	a.submit(raftfsm.Submit{ID: "first"})
	a.RollOut(a.term, "first", "m0", "m1")
	return a
}

func (a *heldApp) freeze() {
	now := a.Clock.Now()
	a.Reapply(func(app *starling.App) {
		app.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "holidays", From: now.Add(-time.Hour).Format(time.RFC3339), Until: now.Add(72 * time.Hour).Format(time.RFC3339)}}
	})
}

func (a *heldApp) submit(s raftfsm.Submit) {
	if s.App = "web"; s.Order == "" && s.SHA == "" {
		s.Artifact = a.Artifact(s.ID)
	}
	a.Must(raftfsm.TypeSubmit, s)
	a.wait()
}

func (a *heldApp) wait() { a.Run(a.term, 5*time.Second, time.Second, func() bool { return false }) }

func (a *heldApp) stage(id string) {
	a.submit(raftfsm.Submit{ID: id})
	a.work(id)
}

// work lets caches and machines follow the app's goal for a while, and approves the deployment if it is urgent.
func (a *heldApp) work(id string) *starling.Deployment {
	a.Run(a.term, 20*time.Second, time.Second, func() bool {
		g, _ := a.FSM.View().Goal("web")
		a.Place(a.term, g.Artifact)
		for _, m := range []string{"m0", "m1"} {
			if servertest.Due(g, "us", m) {
				a.Report(a.term, "web", starling.MachineHealthy, m)
			} else {
				a.Report(a.term, "web", starling.MachineStaged, m)
			}
		}
		if d := a.Deployment(id); d.Phase == starling.PhaseAwaitingApproval && (d.IgnoreFreeze != nil || d.Priority > 0) {
			a.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: id})
		}
		return a.Deployment(id).Phase.Terminal()
	})
	return a.Deployment(id)
}

// release ends every hold of a deployment, and lets it run.
func (a *heldApp) release(id string) *starling.Deployment {
	a.Reapply(func(app *starling.App) { app.Deploy.Strategy.Freeze = nil })
	a.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
	if a.work(id).Phase == starling.PhaseAwaitingApproval {
		a.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: id})
	}
	return a.work(id)
}

func (a *heldApp) wantGoal(id string) {
	a.T.Helper()
	if g, _ := a.FSM.View().Goal("web"); g.Artifact != a.Deployment(id).Artifact || !g.Stage.AtLeast(starling.StageActivate) {
		a.T.Errorf("machines are to %s the artifact of %s, want that of %s", g.Stage, g.Deployment, id)
	}
}

func TestAHotfixPassesHeldDeploymentsAndIsNotUndone(t *testing.T) {
	for name, hold := range holds {
		t.Run(name, func(t *testing.T) {
			a := newHeldApp(t)
			hold(a)
			a.submit(raftfsm.Submit{ID: "behind"})
			a.submit(raftfsm.Submit{ID: "hotfix", IgnoreFreeze: true})
			a.submit(raftfsm.Submit{ID: "later"})
			if d, _ := a.Server.Replica.Deployment("held"); starling.FindWait(d.Waits, starling.WaitDeployment).Subject != "hotfix" {
				t.Errorf("the passed deployment waits for %+v", d.Waits)
			}
			servertest.WantPhase(t, a.work("hotfix"), starling.PhaseSucceeded)
			a.wantGoal("hotfix")
			for _, id := range []string{"held", "behind"} {
				servertest.WantPhase(t, a.Deployment(id), starling.PhaseCancelled)
				if d := a.Deployment(id); d.Cause != starling.CausePassed || d.PassedBy != "hotfix" {
					t.Errorf("%s has the cause %q, and was passed by %q", id, d.Cause, d.PassedBy)
				}
				servertest.Contains(t, a.Deployment(id).Reason, "hotfix", "deploy it again")
			}
			servertest.WantPhase(t, a.release("later"), starling.PhaseSucceeded)
		})
	}
}

func TestAHeldDeploymentContinuesAfterARestartOrAFailedHotfix(t *testing.T) {
	for name, hold := range holds {
		for _, urgent := range []raftfsm.Submit{{ID: "restart", Order: starling.OrderRestart}, {ID: "hotfix", Priority: 1}} {
			t.Run(name+", "+urgent.ID, func(t *testing.T) {
				a := newHeldApp(t)
				hold(a)
				if a.submit(urgent); urgent.Order == "" {
					servertest.WantPhase(t, a.Deployment("hotfix"), starling.PhaseReplicating)
					a.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "hotfix", Phase: starling.PhaseFailed})
				} else {
					servertest.WantPhase(t, a.work("restart"), starling.PhaseSucceeded)
				}
				a.wantGoal("first")
				if d := a.work("held"); d.Phase == starling.PhaseRollingOut || d.Phase.Terminal() {
					t.Fatalf("it is %s, although %s holds it", d.Phase, name)
				}
				servertest.WantPhase(t, a.release("held"), starling.PhaseSucceeded)
			})
		}
	}
}

func TestAnOrdinaryDeploymentPassesNoneAndIsToldHowTo(t *testing.T) {
	for name, hold := range holds {
		a := newHeldApp(t)
		hold(a)
		a.submit(raftfsm.Submit{ID: "next"})
		servertest.WantPhase(t, a.work("next"), starling.PhaseQueued)
		a.wantAdvice("next", map[bool]string{true: "with `--ignore-freeze`", false: "higher `--priority`"}[name == "a freeze"], "starling cancel held")
	}
}

func TestNothingPassesADeploymentThatIsNotHeld(t *testing.T) {
	a := newHeldApp(t)
	a.submit(raftfsm.Submit{ID: "plain"})
	a.submit(raftfsm.Submit{ID: "hotfix", IgnoreFreeze: true, Priority: 5})
	servertest.WantPhase(t, a.work("plain"), starling.PhaseSucceeded)
	servertest.WantPhase(t, a.work("hotfix"), starling.PhaseSucceeded)
}

func TestAHotfixDoesNotWaitForTheBuildOfAFrozenDeployment(t *testing.T) {
	a := newHeldApp(t)
	a.freeze()
	a.Submit("held", "web", starling.Digest{})
	lease := a.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}).Deployment.Lease
	a.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "hotfix", App: "web", Artifact: a.Artifact("hotfix"), IgnoreFreeze: true})
	a.Look(a.term)
	a.Look(a.term)
	a.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "held", Lease: lease, Artifact: starling.Artifact{Digest: starling.DigestOf([]byte("built")), Bytes: 1, Files: 1, Chunks: 1}})
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseQueued)
	servertest.WantPhase(t, a.work("hotfix"), starling.PhaseSucceeded)
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseCancelled)
}

// betweenWaves returns an app whose deployment "held" has been frozen after its first wave.
func betweenWaves(t *testing.T) *heldApp {
	a := newHeldApp(t)
	a.Reapply(func(app *starling.App) {
		app.Deploy.Strategy.Waves, app.Deploy.Strategy.Bake = []string{"1", "100%"}, starling.Duration(time.Minute)
	})
	a.stage("held")
	a.Reapply(func(app *starling.App) { app.Deploy.Strategy.Bake = 0 })
	a.freeze()
	return a
}

func TestAHotfixEndsARolloutThatIsFrozenBetweenWaves(t *testing.T) {
	a := betweenWaves(t)
	a.submit(raftfsm.Submit{ID: "start", Order: starling.OrderStart}) // the app is not stopped, so this can only fail
	a.submit(raftfsm.Submit{ID: "frozen-too", Priority: 9})
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseRollingOut)
	a.submit(raftfsm.Submit{ID: "hotfix", IgnoreFreeze: true})
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseCancelled)
	servertest.Contains(t, a.Deployment("held").Reason, "hotfix", "frozen by holidays")
	servertest.WantPhase(t, a.work("hotfix"), starling.PhaseSucceeded)
}

func TestAPausedRolloutIsNotPassedDuringAFreeze(t *testing.T) {
	a := betweenWaves(t)
	a.Must(raftfsm.TypePause, raftfsm.Pause{ID: "held", Paused: true})
	a.submit(raftfsm.Submit{ID: "restart", Order: starling.OrderRestart})
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseRollingOut)
	a.wantAdvice("restart", "To go first, run `starling cancel held`")
}

func (a *heldApp) wantAdvice(id string, parts ...string) {
	a.T.Helper()
	why, err := a.Server.Status.Why(a.T.Context(), id, "", "")
	if err != nil || !slices.ContainsFunc(why.Waits, func(w starling.Wait) bool { return w.Subject == "held" && w.Blocked }) {
		a.T.Errorf("%s waits for %+v: %v", id, why.Waits, err)
	}
	servertest.Contains(a.T, servertest.Text(a.T, why.Answer), parts...)
}

func TestAHotfixIsToldWhenAnOlderServerPreventsThePass(t *testing.T) {
	a := newHeldApp(t)
	holds["a freeze"](a)
	a.Raft.Speaks = raftfsm.MinLevel
	a.submit(raftfsm.Submit{ID: "hotfix", IgnoreFreeze: true})
	a.wantAdvice("hotfix", "To go first, run `starling cancel held`")
}

// Without auto_revert, machines keep a failed release until a person decides.
func TestAPassRevertsNoFailedRelease(t *testing.T) {
	a := newHeldApp(t)
	a.Reapply(func(app *starling.App) {
		app.Deploy.Strategy.AutoRevert, app.Deploy.Strategy.Waves, app.Deploy.Strategy.Bake = false, []string{"1", "100%"}, starling.Duration(time.Hour)
	})
	a.stage("bad")
	a.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "bad", Phase: starling.PhaseFailed, Reason: "it crashed"})
	holds["a freeze"](a)
	a.submit(raftfsm.Submit{ID: "restart", Order: starling.OrderRestart})
	servertest.WantPhase(t, a.Deployment("held"), starling.PhaseStaging)
	a.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "restart", Phase: starling.PhaseCancelled})

	a.submit(raftfsm.Submit{ID: "hotfix", SHA: "0123456789012345678901234567890123456789", IgnoreFreeze: true})
	if g, _ := a.FSM.View().Goal("web"); a.Deployment("held").PassedBy != "hotfix" || g.Stage.AtLeast(starling.StageActivate) {
		t.Errorf("passed by %q, and machines are to %s the artifact of %s", a.Deployment("held").PassedBy, g.Stage, g.Deployment)
	}
	a.submit(raftfsm.Submit{ID: "newer", SHA: "1123456789012345678901234567890123456789", Supersede: true})
	a.wantGoal("first") // as after any cancellation
}

func TestAnOrdinarySubmissionDoesNotSupersedeAHotfix(t *testing.T) {
	a := newHeldApp(t)
	a.Reapply(func(app *starling.App) { app.Deploy.Strategy.Queue = starling.QueueLatest })
	a.submit(raftfsm.Submit{ID: "busy"})
	submit := func(name string, hotfix bool) *starling.Deployment {
		d, _, err := a.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: a.Artifact(name), IgnoreFreeze: hotfix})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	hotfix := submit("hotfix", true)
	submit("feature", false)
	servertest.WantPhase(t, a.Deployment(hotfix.ID), starling.PhaseQueued)
	submit("better hotfix", true)
	servertest.WantPhase(t, a.Deployment(hotfix.ID), starling.PhaseCancelled)
}

func TestAHotfixSupersedesNoneOfThoseThatItPasses(t *testing.T) {
	a := newHeldApp(t)
	a.Reapply(func(app *starling.App) { app.Deploy.Strategy.Queue = starling.QueueLatest })
	holds["a freeze"](a)
	a.submit(raftfsm.Submit{ID: "behind"})
	for _, name := range []string{"hotfix", "second hotfix"} {
		if _, _, err := a.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: a.Artifact(name), IgnoreFreeze: true}); err != nil {
			t.Fatal(err)
		}
		a.wait()
		servertest.WantPhase(t, a.Deployment("behind"), starling.PhaseQueued)
	}
}

func TestAHotfixBehindAPausedRolloutIsNotUndoneByTheQueue(t *testing.T) {
	for _, level := range []int{raftfsm.MinLevel, raftfsm.Level} {
		a := betweenWaves(t)
		a.Raft.Speaks = level
		a.Reapply(func(app *starling.App) {
			app.Deploy.Strategy.Queue, app.Deploy.Strategy.Freeze = starling.QueueLatest, nil
		})
		a.Must(raftfsm.TypePause, raftfsm.Pause{ID: "held", Paused: true})
		a.submit(raftfsm.Submit{ID: "older"})
		hotfix, _, err := a.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "web", Artifact: a.Artifact("hotfix"), Priority: 10})
		if err != nil {
			t.Fatal(err)
		}
		a.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "held", Phase: starling.PhaseCancelled})
		servertest.WantPhase(t, a.work(hotfix.ID), starling.PhaseSucceeded)
		servertest.WantPhase(t, a.Deployment("older"), starling.PhaseCancelled)
	}
}

func TestALaterDeploymentThatLacksTheHotfixSaysSo(t *testing.T) {
	a := newHeldApp(t)
	build := func(id string, hotfix bool, commits *starling.CommitLog) *starling.Deployment {
		artifact := starling.DigestOf([]byte(id))
		a.submit(raftfsm.Submit{ID: id, SHA: fmt.Sprintf("%x", artifact[:20]), IgnoreFreeze: hotfix})
		lease := a.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}).Deployment.Lease
		a.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: id, Lease: lease, Commits: commits, Artifact: starling.Artifact{Digest: artifact, Bytes: 1, Files: 1, Chunks: 1}})
		defer a.work(id)
		return a.Server.Deploy.Describe(t.Context(), a.Deployment(id))
	}
	hotfix := build("hotfix", true, nil)
	reused := &starling.Deployment{App: "web", Phase: starling.PhaseQueued, Artifact: a.Deployment("first").Artifact}
	servertest.Contains(t, servertest.Text(t, a.Server.Deploy.Describe(t.Context(), reused).Warnings), "replaces hotfix hotfix", "built before")
	main := build("main", false, &starling.CommitLog{Since: hotfix.SHA, Removed: 1})
	servertest.Contains(t, servertest.Text(t, main.Warnings), "replaces hotfix hotfix", "lacks 1 of its commits")
	if other := build("branch", false, &starling.CommitLog{Since: main.SHA, Removed: 1}); len(other.Warnings) > 0 {
		t.Errorf("after an ordinary release: %q", other.Warnings)
	}
}

func TestAFreezeIsNamedBeforeTheApprovalThatItRefuses(t *testing.T) {
	a := newHeldApp(t)
	a.freeze()
	holds["an approval"](a)
	if d, _ := a.Server.Replica.Deployment("held"); len(d.Waits) != 2 || d.Waits[0].Kind != starling.WaitFreeze {
		t.Errorf("it waits for %v", d.Waits)
	}
	if list, err := a.Server.Status.AppStatuses(t.Context(), "web"); err != nil || len(list.Apps[0].Waits) != 2 {
		t.Errorf("the app's status: %+v, %v", list, err)
	}
}

func TestAnotherRegionListsTheFreezeOfACopy(t *testing.T) {
	a := newHeldApp(t)
	a.freeze()
	app, _ := a.FSM.View().App("web")
	far := *app
	far.Name, far.Home = "far", "eu"
	copied := &starling.Deployment{ID: "copy", App: "far", Home: "eu", Spec: far, Phase: starling.PhaseAwaitingApproval, CreatedAt: a.Clock.Now()}
	a.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: starling.Mirror{Home: "eu", Index: 1, Apps: []*starling.App{&far}, Deployments: []*starling.Deployment{copied}}})
	waits := a.Server.Replica.Deployments(starling.DeploymentFilter{App: "far"})[0].Waits
	if len(waits) != 2 || waits[0].Subject != "holidays" || waits[1].Kind != starling.WaitApproval {
		t.Errorf("it waits for %v", waits)
	}
}

func TestAHotfixPassesOnlyThoseThatAreAheadOfItOrOlder(t *testing.T) {
	a := newHeldApp(t)
	a.freeze()
	a.submit(raftfsm.Submit{ID: "older", SHA: "0123456789012345678901234567890123456789"}) // no worker takes it
	a.submit(raftfsm.Submit{ID: "hotfix", IgnoreFreeze: true, Priority: 5})
	a.submit(raftfsm.Submit{ID: "newer"})
	if older, newer := a.Deployment("older").PassedBy, a.Deployment("newer").PassedBy; older != "hotfix" || newer != "" {
		t.Errorf("the older one was passed by %q, and the newer one by %q", older, newer)
	}
}

func TestANewerDeploymentThatAHotfixHasPassedContinues(t *testing.T) {
	a := newHeldApp(t)
	a.freeze()
	a.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "hotfix", App: "web", Artifact: a.Artifact("hotfix"), IgnoreFreeze: true})
	a.submit(raftfsm.Submit{ID: "newer", Priority: 5})
	servertest.WantPhase(t, a.work("hotfix"), starling.PhaseSucceeded)
	servertest.WantPhase(t, a.release("newer"), starling.PhaseSucceeded)
}

func TestARestartOfAStoppedAppPassesNothing(t *testing.T) {
	a := newHeldApp(t)
	a.submit(raftfsm.Submit{ID: "stop", Order: starling.OrderStop})
	a.Run(a.term, 20*time.Second, time.Second, func() bool {
		a.Say(a.term, starling.MachineReport{Node: "m0", App: "web", State: starling.MachineHealthy, Leaving: true}, starling.MachineReport{Node: "m1", App: "web", State: starling.MachineHealthy, Leaving: true})
		return a.Deployment("stop").Phase.Terminal()
	})
	servertest.WantPhase(t, a.Deployment("stop"), starling.PhaseSucceeded)
	holds["a freeze"](a)
	a.submit(raftfsm.Submit{ID: "restart", Order: starling.OrderRestart})
	servertest.WantPhase(t, a.Deployment("restart"), starling.PhaseQueued)
}

func TestApprovalsOutlastAnUrgentRestartButNotAHotfix(t *testing.T) {
	for _, urgent := range []raftfsm.Submit{{ID: "restart", Order: starling.OrderRestart}, {ID: "hotfix", Priority: 1}} {
		a := newHeldApp(t)
		a.Reapply(func(app *starling.App) {
			app.Deploy.Strategy.Approval, app.Deploy.Strategy.Approvers = true, &starling.Approvers{Count: 2}
		})
		a.stage("held")
		if _, err := a.Server.Deploy.Approve(t.Context(), "ann", "held", a.PlanOf("held").ID); err != nil {
			t.Fatal(err)
		}
		a.submit(urgent)
		if d := a.Deployment("held"); d.PassedBy != urgent.ID || (len(d.Approvals) == 1) != (urgent.ID == "restart") {
			t.Errorf("passed by %q, it has %d approvals", d.PassedBy, len(d.Approvals))
		}
	}
}

func TestAHotfixDoesNotPassAnEquallyUrgentOne(t *testing.T) {
	a := newHeldApp(t)
	a.Reapply(func(app *starling.App) { app.Deploy.Strategy.Approval = true })
	a.submit(raftfsm.Submit{ID: "held", IgnoreFreeze: true})
	a.submit(raftfsm.Submit{ID: "second", IgnoreFreeze: true})
	if by := a.Deployment("held").PassedBy; by != "" {
		t.Errorf("it was passed by %s", by)
	}
	servertest.WantPhase(t, a.work("second"), starling.PhaseQueued)
	a.wantAdvice("second", "`--ignore-freeze` and a higher `--priority`")
}

func TestFreezesApplyAsTheyAreNow(t *testing.T) {
	a := newHeldApp(t)
	a.submit(raftfsm.Submit{ID: "held"})
	a.freeze()
	servertest.WantPhase(t, a.work("held"), starling.PhaseStaging)
	servertest.WantPhase(t, a.release("held"), starling.PhaseSucceeded)

	a.freeze()
	a.stage("submitted-frozen")
	servertest.WantPhase(t, a.release("submitted-frozen"), starling.PhaseSucceeded)
}
