package raftfsm

import (
	"errors"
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

func TestConditionalSubmissionNoticesAnother(t *testing.T) {
	east, _, _ := released(t, 1)
	sub := Submit{ID: "first", App: "web", Artifact: east.pushFor("web", "A"), IfNewest: new(east.fsm.View().NewestDeployment("web"))}
	east.must(east.cmd(TypeSubmit, sub))
	sub.ID = "second"
	if err := east.attempt(TypeSubmit, sub); !errors.Is(err, ErrNotNewest) {
		t.Errorf("got %v", err)
	}
}
