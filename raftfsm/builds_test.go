package raftfsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// buildPushed takes a build of a new artifact past its replication.
func (d *driver) buildPushed(id string, stage bool) starling.Digest {
	artifact := d.pushFor("web", strings.TrimSuffix(id, "-again"))
	d.must(d.cmd(TypeSubmit, Submit{ID: id, App: "web", Artifact: artifact, BuildOnly: &starling.BuildOnly{Stage: stage}}))
	d.must(d.cmd(TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: "east", Placed: true}}))
	b, _ := d.fsm.View().Deployment(id)
	d.must(d.cmd(TypeAdvance, Advance{ID: id, From: b.Phase, To: NextBuildPhase(b)}))
	return artifact
}

func (d *driver) keptIDs() (ids []string) {
	for _, b := range d.fsm.View().KeptBuilds("web").List() {
		ids = append(ids, b.ID)
	}
	return ids
}

func TestStagedBuildOutlastsLaterBuildsAndQuotas(t *testing.T) {
	east, west, _ := released(t, 1)
	staged := east.buildPushed("rc", true)
	east.must(east.cmd(TypeAdvance, Advance{ID: "rc", From: starling.PhaseStaging, To: starling.PhaseSucceeded}))
	for i := range 7 {
		east.buildPushed(fmt.Sprint("b", i), false)
	}
	exchange(east, west)
	if got := fmt.Sprint(west.keptIDs()); got != "[rc b3 b4 b5 b6]" {
		t.Errorf("kept %s", got)
	}
	if excess := east.excess(starling.Quota{Artifacts: 1}); len(excess) == 0 || slices.Contains(excess, staged) {
		t.Errorf("the quota deletes %v", excess)
	}
	if goals := west.fsm.View().FeedGoals(); len(goals) != 2 || goals[1].Artifact != staged {
		t.Errorf("machines get %+v", goals)
	}
	expiry := east.fsm.View().KeptBuilds("web").All[0].ExpiresAt
	if len(east.fsm.View().ExpiredBuilds(expiry.Add(-time.Second)))+len(west.fsm.View().ExpiredBuilds(expiry)) > 0 {
		t.Error("a build expires early, or outside its home")
	}
	east.clock = expiry
	east.must(east.cmd(TypeBuildsExpire, east.fsm.View().ExpiredBuilds(expiry)[0]))
	if got := fmt.Sprint(east.keptIDs()); got != "[b3 b4 b5 b6]" || len(east.fsm.View().FeedGoals()) != 1 {
		t.Errorf("after the first expiry: kept %s", got)
	}
}

func TestWhatEndsStaging(t *testing.T) {
	artifact := starling.DigestOf([]byte("rc"))
	failure := Finish{ID: "rc", Phase: starling.PhaseFailed}
	for name, c := range map[string]struct {
		commands []Type
		payloads []any
		staged   bool
	}{
		"a missed deadline":  {[]Type{TypeFinish}, []any{failure}, true},
		"a cancellation":     {[]Type{TypeFinish}, []any{Finish{ID: "rc", Phase: starling.PhaseCancelled}}, false},
		"a deleted artifact": {[]Type{TypeFinish, TypeArtifactDelete}, []any{failure, ArtifactDelete{Artifact: artifact}}, false},
		"a deleted app":      {[]Type{TypeSubmit}, []any{Submit{ID: "del", App: "web", Order: starling.OrderDelete}}, false},
	} {
		east, _, _ := released(t, 0)
		east.buildPushed("rc", true)
		for i, command := range c.commands {
			east.must(east.cmd(command, c.payloads[i]))
		}
		if v := east.fsm.View(); (len(v.FeedGoals()) > 0) != c.staged || len(v.Active()) > 0 {
			t.Errorf("after %s: %d goals, %d unfinished jobs", name, len(v.FeedGoals()), len(v.Active()))
		}
	}
}

func TestCancellingARepeatedBuildKeepsItStaged(t *testing.T) {
	east, _, _ := released(t, 0)
	staged := east.buildPushed("rc", true)
	east.buildPushed("rc-again", true)
	east.must(east.cmd(TypeFinish, Finish{ID: "rc-again", Phase: starling.PhaseCancelled}))
	if goals := east.fsm.View().FeedGoals(); len(goals) != 1 || goals[0].Artifact != staged {
		t.Errorf("machines get %+v", goals)
	}
}

func TestBuildsAreNoDeploymentsToReaders(t *testing.T) {
	east, _, _ := released(t, 0)
	east.buildPushed("archived", false)
	east.must(east.cmd(TypeHistoryArchive, HistoryArchive{Home: "east", IDs: []string{"archived"}, Data: []byte("packed")}))
	east.buildPushed("active", true)
	v := east.fsm.View()
	for filter, want := range map[starling.DeploymentFilter]int{{}: 0, {App: "web"}: 0, {Active: true}: 0, {App: "web", Kinds: starling.OnlyBuilds}: 2} {
		if got := len(v.History(filter)); got != want {
			t.Errorf("%+v lists %d, want %d", filter, got, want)
		}
	}
	events, _ := v.EventsAfter(0, 0, 100)
	for _, e := range events {
		if e.Deployment != "" && !slices.Contains([]string{starling.EventBuildQueued, starling.EventBuildPhase, starling.EventBuildPlaced}, e.Type) {
			t.Errorf("a build has the event %s", e.Type)
		}
	}
}

func (d *driver) queueBuild(id string, commit int) {
	d.t.Helper()
	d.do(TypeSubmit, Submit{ID: id, App: "web", SHA: commitNumber(commit), BuildOnly: &starling.BuildOnly{}})
}

// runJob has a worker make an artifact of the given content for a queued deployment or build.
func (d *driver) runJob(id, content string, commits *starling.CommitLog) {
	d.t.Helper()
	d.do(TypeJobLease, JobLease{Worker: "w/0", Deployment: id})
	d.do(TypeJobComplete, JobComplete{ID: id, Lease: d.job(id).Lease, Artifact: starling.Artifact{Digest: digestOf(content)}, Commits: commits})
}

// endReplication advances a build that only east takes part in.
func (d *driver) endReplication(id string) {
	d.t.Helper()
	d.do(TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: "east", Placed: true}})
	d.do(TypeAdvance, Advance{ID: id, From: starling.PhaseReplicating, To: NextBuildPhase(d.job(id))})
}

func TestBuildsHaveTheirOwnQueue(t *testing.T) {
	d := withWeb(t)
	check := func(when, buildable, distributed string, ahead map[string]string) {
		t.Helper()
		for _, v := range []View{d.fsm.View(), restored(t, d.fsm).View()} {
			wantEqual(t, when+": buildable", jobIDs(v.Buildable()), buildable)
			wantEqual(t, when+": distributed", jobIDs(v.DistributedBuilds("east")), distributed)
			wantEqual(t, when+": distributed by west", jobIDs(v.DistributedBuilds("west")), "")
			for id, want := range ahead {
				got := ""
				if first := v.AheadOf(d.job(id)); first != nil {
					got = first.ID
				}
				wantEqual(t, when+": ahead of "+id, got, want)
			}
		}
	}
	d.do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1)})
	d.do(TypeSubmit, Submit{ID: "d2", App: "web", SHA: commitNumber(2)})
	for i, id := range []string{"z", "y", "x"} {
		d.queueBuild(id, 3+i)
	}
	check("queued", "d1 z", "", map[string]string{"d1": "", "d2": "d1", "z": "", "y": "z", "x": "z"})

	z := d.do(TypeJobLease, JobLease{Worker: "w/0", Deployment: "z"}).Deployment
	wantEqual(t, "the picked job", z.ID, "z")
	check("building", "d1", "", map[string]string{"d1": "", "y": "z", "x": "z"})

	d.do(TypeJobComplete, JobComplete{ID: "z", Lease: z.Lease, Artifact: starling.Artifact{Digest: digestOf("z")}})
	check("replicating", "d1 y", "z", map[string]string{"d1": "", "y": "", "x": "y"})
	wantEqual(t, "goals after a build", len(d.fsm.View().Goals()), 0)

	d.runJob("y", "y", nil)
	d.runJob("d1", "d1", nil)
	check("beside a deployment", "x", "z y", map[string]string{"d2": "d1", "x": ""})

	d.endReplication("z")
	d.do(TypeSubmit, Submit{ID: "d3", App: "web", SHA: commitNumber(9), Supersede: true})
	check("superseded", "x", "y", map[string]string{"d3": "d1", "x": ""})
}

func TestDeploymentIsNotTakenForABuild(t *testing.T) {
	d := withWeb(t)
	artifact := d.pushFor("web", "A")
	before := d.index
	d.do(TypeSubmit, Submit{ID: "d", App: "web", Artifact: artifact})
	d.do(TypeSubmit, Submit{ID: "b", App: "web", Artifact: artifact, BuildOnly: &starling.BuildOnly{}})
	wantEqual(t, "events", d.eventsSince(before), []string{"deployment.queued queued", "build.queued queued", "build.phase replicating"})
	wantEqual(t, "distributed", jobIDs(d.fsm.View().DistributedBuilds("east")), "b")
	wantEqual(t, "skips unreachable regions unasked", d.job("b").SkipUnreachable, false)
}

func TestBuildTakesOnlyWhatItNeedsFromItsApp(t *testing.T) {
	east, _, _ := released(t, 1)
	east.do(TypeTakeover, Takeover{From: "north", Epoch: east.fsm.View().NextEpoch("north")})
	east.changeWeb(func(a *starling.App) {
		watchReleases(&a.Deploy)
		a.Deploy.Targets = "region == east"
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "night", From: "22:00", To: "06:00"}}
		a.Deploy.Strategy.Metrics = map[string]starling.Metric{"errors": {Query: "errors", Max: new(1.0)}}
	})
	east.do(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digestOf("rc"), Bytes: 70}})
	before := east.index
	r := east.do(TypeSubmit, Submit{
		ID: "rc", App: "web", Artifact: digestOf("rc"), Regions: []string{"north", "west"}, SkipUnreachable: true,
		BuildOnly: &starling.BuildOnly{Stage: true, WasStaged: true, ExpiresAt: epoch},
	})
	b := r.Deployment
	if s := b.Spec.Deploy.Strategy; !r.Created || !b.SkipUnreachable || b.Bytes.Artifact != 70 || s.Freeze != nil || s.Metrics != nil || s.Traffic != nil {
		t.Errorf("created: %t, %+v", r.Created, b)
	}
	wantEqual(t, "settings", b.BuildOnly, &starling.BuildOnly{Stage: true})
	wantEqual(t, "regions", b.Regions, []starling.Placing{{Name: "east"}})
	wantEqual(t, "leaving regions", b.LeavingRegions, nil)

	east.endReplication("rc")
	wantEqual(t, "unreachable regions", east.job("rc").UnreachableRegions, []string{"north"})
	east.do(TypeAdvance, Advance{ID: "rc", From: starling.PhaseStaging, To: starling.PhaseSucceeded})
	wantEqual(t, "events", east.eventsSince(before), []string{
		"build.queued queued", "build.phase replicating", "build.placed replicating east", "build.phase staging", "build.phase succeeded",
	})
}

func TestWhichBuildsAreAccepted(t *testing.T) {
	buildSecret := func(a *starling.App) {
		a.Build = &starling.BuildSpec{Command: []string{"make"}, Secrets: []string{"TOKEN"}}
	}
	laterSecrets := func(a *starling.App) {
		a.Deploy.Secrets, a.Deploy.Hooks.Region = []string{"TOKEN"}, &starling.OnceHooks{Pre: []string{"migrate"}, Secrets: []string{"DB"}}
	}
	provenance := func(a *starling.App) { a.Deploy.Provenance = &starling.ProvenanceDemand{Required: true} }
	unchanged, pushed := func(*starling.App) {}, digestOf("pushed")
	for name, c := range map[string]struct {
		change  func(*starling.App)
		submit  Submit
		refusal string
	}{
		"a rollback":                      {unchanged, Submit{Rollback: true}, "needs a commit, an image or an artifact"},
		"an order":                        {unchanged, Submit{Order: starling.OrderRestart}, "needs a commit, an image or an artifact"},
		"an unknown artifact":             {unchanged, Submit{Artifact: digestOf("unknown")}, "push it first"},
		"a commit without build secrets":  {buildSecret, Submit{SHA: commitNumber(1)}, "TOKEN"},
		"an artifact without them":        {buildSecret, Submit{Artifact: pushed}, ""},
		"a commit without deploy secrets": {laterSecrets, Submit{SHA: commitNumber(1)}, ""},
		"a missing attestation":           {provenance, Submit{Artifact: pushed}, "requires provenance"},
		"an attestation":                  {provenance, Submit{Artifact: pushed, Attested: pushed, Attestation: "signed"}, ""},
	} {
		d := withWeb(t)
		d.pushFor("web", "pushed")
		d.changeWeb(c.change)
		c.submit.ID, c.submit.App, c.submit.BuildOnly = "b", "web", &starling.BuildOnly{}
		if err := d.attempt(TypeSubmit, c.submit); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

func TestBuildAdvancesInOrderOnceAllRegionsHoldIt(t *testing.T) {
	for stage, phases := range map[bool][2]starling.Phase{true: {"staging", "succeeded"}, false: {"succeeded", "staging"}} {
		d, next, wrong := withWeb(t), phases[0], phases[1]
		advance := func(id string, to starling.Phase) error {
			return d.attempt(TypeAdvance, Advance{ID: id, From: d.job(id).Phase, To: to})
		}
		d.queueBuild("unbuilt", 1)
		wantError(t, "without an artifact", advance("unbuilt", starling.PhaseSucceeded), starling.ErrConflict)

		d.do(TypeSubmit, Submit{ID: "b", App: "web", Artifact: d.pushFor("web", "b"), Regions: []string{"west"}, BuildOnly: &starling.BuildOnly{Stage: stage}})
		wantError(t, "pause", d.attempt(TypePause, Pause{ID: "b", Paused: true}), starling.ErrConflict)
		for _, region := range []string{"east", "west"} {
			wantError(t, "before "+region+" holds it", advance("b", next), starling.ErrConflict)
			d.do(TypePlaced, Placed{ID: "b", Placing: starling.Placing{Name: region, Placed: true}})
		}
		wantError(t, "to "+string(wrong), advance("b", wrong), starling.ErrConflict)

		move := func(m starling.Move) {
			d.edit(func(t *tx) { t.changeUpkeep("web", func(u *starling.Upkeep) { u.Move = m }) })
		}
		move(starling.Move{To: "west", Epoch: 2})
		if advance("b", next) == nil {
			t.Error("a build has changed an app that is moving")
		}
		move(starling.Move{})
		wantEqual(t, "phase", d.do(TypeAdvance, Advance{ID: "b", From: starling.PhaseReplicating, To: next}).Deployment.Phase, next)
	}
}

func TestOnlyBuildsSucceedWithoutARollOut(t *testing.T) {
	newDriver(t).edit(func(change *tx) {
		for _, c := range []struct {
			build *starling.BuildOnly
			to    starling.Phase
			want  error
		}{
			{&starling.BuildOnly{}, starling.PhaseSucceeded, nil},
			{&starling.BuildOnly{}, starling.PhaseRollingOut, starling.ErrConflict},
			{nil, starling.PhaseSucceeded, starling.ErrConflict},
		} {
			d := &starling.Deployment{Phase: starling.PhaseReplicating, BuildOnly: c.build}
			wantError(t, fmt.Sprint(c.build, " to ", c.to), change.become(d, c.to, ""), c.want)
		}
	})
}

func TestBuildSubmissionPrunesEndedJobs(t *testing.T) {
	d := withWeb(t)
	d.fsm.limits.ended = 0
	d.buildPushed("ended", false)
	d.queueBuild("next", 1)
	wantEqual(t, "builds", jobIDs(d.fsm.View().Deployments(starling.DeploymentFilter{Kinds: starling.OnlyBuilds})), "next")
}

func TestDeletingAnAppCancelsItsBuilds(t *testing.T) {
	d := withWeb(t)
	d.buildPushed("staging", true)
	d.queueBuild("queued", 1)
	d.do(TypeSubmit, Submit{ID: "del", App: "web", Order: starling.OrderDelete})
	for _, id := range []string{"staging", "queued"} {
		wantEqual(t, id, fmt.Sprint(d.job(id).Phase, ": ", d.job(id).Reason), "cancelled: deployment del deletes the app")
	}
	wantEqual(t, "apps with builds", appNames(d.fsm.View().AppsWithBuilds()), "")
}

func TestListsSelectJobsByKind(t *testing.T) {
	d := withWeb(t)
	for i := range 3 {
		d.do(TypeSubmit, Submit{ID: fmt.Sprint("d", i), App: "web", SHA: commitNumber(i)})
		d.queueBuild(fmt.Sprint("b", i), i)
	}
	for _, id := range []string{"d0", "b0", "d1", "b1"} {
		d.do(TypeFinish, Finish{ID: id, Phase: starling.PhaseCancelled})
	}
	d.archiveJobs("d0", "b0")
	for filter, want := range map[starling.DeploymentFilter]string{
		{}:                                       "d2 d1 d0",
		{App: "web"}:                             "d2 d1 d0",
		{App: "other"}:                           "",
		{App: "web", Limit: 2}:                   "d2 d1",
		{Before: "d0"}:                           "",
		{Kinds: starling.OnlyBuilds}:             "b2 b1 b0",
		{App: "web", Kinds: starling.OnlyBuilds}: "b2 b1 b0",
		{Kinds: starling.DeploymentsAndBuilds}:   "b2 d2 b1 d1 b0 d0",
		{Active: true}:                           "d2",
		{Active: true, App: "other"}:             "",
		{Active: true, Kinds: starling.OnlyBuilds}:                         "b2",
		{Active: true, Kinds: starling.DeploymentsAndBuilds}:               "b2 d2",
		{Active: true, Kinds: starling.DeploymentsAndBuilds, Before: "b2"}: "d2",
	} {
		wantEqual(t, fmt.Sprintf("%+v", filter), joinNames(d.fsm.View().History(filter), func(l Listed) string { return l.id() }), want)
	}
}

func TestHistoryQuotaCountsBuildsAndWaitsForUnfinishedOnes(t *testing.T) {
	d := withWeb(t)
	for i, id := range []string{"archived", "before", "unfinished", "after", "newest"} {
		if d.queueBuild(id, i); id != "unfinished" {
			d.do(TypeFinish, Finish{ID: id, Phase: starling.PhaseCancelled})
		}
	}
	d.archiveJobs("archived")
	all, _, _ := d.fsm.View().Retention(d.web(), starling.Quota{History: 1}, d.clock)
	wantEqual(t, "counted", all.Used.History, 4)
	wantEqual(t, "deleted", all.History, []string{"archived", "before"})
}
