package raftfsm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (d *driver) pushFor(app, content string) starling.Digest {
	d.clock = d.clock.Add(time.Minute)
	digest := starling.DigestOf([]byte(content))
	d.must(d.cmd(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digest, App: app}}))
	return digest
}

func (d *driver) excess(q starling.Quota) []starling.Digest {
	_, next, _ := d.fsm.View().Retention(d.web(), q, d.clock)
	return next.Artifacts
}

// Nothing that a quota would delete during a deployment is a rollback's target at any later step of it.
func TestQuotaKeepsRollbackTargetsOfAllOutcomes(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		east, _, _ := released(t, 4)
		for i := range 10 {
			id, releases := fmt.Sprint("d", i), east.fsm.View().Releases("web")
			rel := releases[random.IntN(len(releases))]
			sub := []Submit{
				{Artifact: east.pushFor("web", id)},
				{Artifact: rel.Artifact},
				{Artifact: releases[0].Artifact},
				{Rollback: true, Preempt: true},
				{Rollback: true, Preempt: true, RollbackTo: rel.Generation.Sequence},
				{Rollback: true, Stepwise: true, RollbackTo: rel.Generation.Sequence},
				{Order: starling.OrderRestart},
				{Order: starling.OrderStop},
				{Order: starling.OrderStart},
			}[random.IntN(9)]
			sub.ID, sub.App = id, "web"
			var deleted []starling.Digest
			step := func(typ Type, payload any) {
				if east.attempt(typ, payload) != nil { // not every step applies to every kind of deployment
					return
				}
				deleted = append(deleted, east.excess(starling.Quota{Artifacts: 1})...)
				if target, err := east.fsm.View().RollbackTarget("web"); err == nil && slices.Contains(deleted, target.Artifact) {
					t.Fatalf("seed %d: after %s of %s, the target %s is deleted", seed, typ, id, target.Deployment)
				}
			}
			step(TypeSubmit, sub)
			step(TypeStart, Start{ID: id})
			step(TypePlaced, Placed{ID: id, Placing: starling.Placing{Name: "east", Placed: true}})
			phases := []starling.Phase{starling.PhaseReplicating, starling.PhaseStaging, starling.PhaseRollingOut, starling.PhaseSucceeded}
			for p := range min(3, random.IntN(7)) {
				step(TypeAdvance, Advance{ID: id, From: phases[p], To: phases[p+1]})
			}
			step(TypeFinish, Finish{ID: id, Reason: "test", Phase: []starling.Phase{starling.PhaseFailed, starling.PhaseCancelled}[random.IntN(2)]})
		}
	}
}

func TestQuotaCountsAgeFromTheLastPush(t *testing.T) {
	for _, remote := range []bool{false, true} {
		east, west, _ := released(t, 0)
		east.pushFor("web", "A")
		b := east.pushFor("web", "B")
		exchange(east, west)
		east.clock = east.clock.Add(2 * time.Hour)
		at := east
		if remote {
			at, west.clock = west, east.clock
		}
		east.must(east.cmd(TypeQuotaSet, QuotaSet{App: "web", Quota: starling.Quota{Artifacts: 2}}))
		exchange(east, west)
		at.pushFor("web", "A")
		exchange(east, west)
		east.pushFor("web", "C")
		for _, q := range []starling.Quota{{Artifacts: 2}, {MaxAge: starling.Duration(time.Hour)}} {
			if got := east.excess(q); !slices.Equal(got, []starling.Digest{b}) {
				t.Errorf("remote %t, %+v deletes %v, want B", remote, q, got)
			}
		}
	}
}

func TestQuotaKeepsWhatAnotherAppPushesAgain(t *testing.T) {
	east, _, _ := released(t, 0)
	east.must(east.cmd(TypeAppApply, AppApply{App: starling.App{Name: "other"}}))
	east.pushFor("web", "A")
	east.pushFor("other", "A")
	east.pushFor("web", "B")
	east.release("other", "o1", starling.PhaseSucceeded)
	east.pushFor("other", "A")
	if got := east.excess(starling.Quota{Artifacts: 1}); len(got) > 0 {
		t.Errorf("it deletes %v", got)
	}
}

func TestQuotaIsNamedForAMissingArtifact(t *testing.T) {
	east, _, _ := released(t, 0)
	for _, q := range []starling.Quota{{Logs: 1}, {Artifacts: 1}} {
		east.must(east.cmd(TypeQuotaSet, QuotaSet{App: "web", Quota: q}))
		err := east.attempt(TypeSubmit, Submit{ID: "d", App: "web", Artifact: starling.DigestOf(nil)})
		advised, ok := errors.AsType[*starling.Advised](err)
		if named := ok && strings.Contains(advised.Hint, "quota"); named != (q.Artifacts > 0) || !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("%+v: %v, hint %t", q, err, named)
		}
	}
}

// A quota deletes what it has shown, in steps, in the archive too, and other regions follow.
func TestQuotaKeepsTheRollbackTarget(t *testing.T) {
	for _, order := range []starling.Order{"", starling.OrderRestart, starling.OrderStop} {
		east, _, _ := released(t, 3)
		want := east.fsm.View().Releases("web")[1].Artifact
		if order == "" {
			east.release("web", "bad", starling.PhaseFailed)
		} else {
			east.must(east.cmd(TypeSubmit, Submit{ID: "order", App: "web", Order: order}))
			east.must(east.cmd(TypeStart, Start{ID: "order"}))
		}
		_, next, _ := east.fsm.View().Retention(east.web(), starling.Quota{Artifacts: 1}, east.clock)
		if len(next.Artifacts) != 1 || next.Artifacts[0] == want {
			t.Errorf("after %q it deletes %v; a rollback needs %s", order, next.Artifacts, want)
		}
	}
}

func TestQuotaDeletesWhatItShows(t *testing.T) {
	testenv.Integration(t)
	const n = MaxPruned + 30
	east, west, north := released(t, n)
	east.must(east.cmd(TypeHistoryArchive, HistoryArchive{Home: "east", IDs: []string{"r0", "r1"}, Data: []byte("gone")}))
	east.must(east.cmd(TypeHistoryArchive, HistoryArchive{Home: "east", IDs: []string{"r2", fmt.Sprint("r", n-3)}, Data: []byte("stays")}))
	q := starling.Quota{Artifacts: 1, Logs: 2, History: 4}
	shown, _, _ := east.fsm.View().Retention(east.web(), q, east.clock)
	if want := (starling.Room{Artifacts: MaxReleasesPerApp - 2, Logs: n - 2, History: n - 4}); shown.Excess != want {
		t.Fatalf("it would delete %+v, want %+v", shown.Excess, want)
	}
	east.must(east.cmd(TypeQuotaSet, QuotaSet{App: "web", Quota: q}))
	east.must(east.cmd(TypeAppApply, AppApply{App: starling.App{Name: "web", Upkeep: starling.Upkeep{Quota: starling.Quota{History: 999}}}}))
	if err := east.attempt(TypePrune, Prune{App: "web", HistoryBefore: east.clock}); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a step of another quota: %v", err)
	}
	for range 2 {
		_, next, _ := east.fsm.View().Retention(east.web(), q, east.clock)
		east.must(east.cmd(TypePrune, next))
	}
	exchange(east, west, north)
	for _, d := range []*driver{east, west} {
		d.checkState()
		v := d.fsm.View()
		left, _, _ := v.Retention(d.web(), q, east.clock)
		if left.Excess != (starling.Room{}) || left.Used != (starling.Room{Artifacts: 2, Logs: 2, History: 4}) || len(v.Releases("web")) != 2 ||
			len(v.Unswept()) != len(shown.Artifacts) {
			t.Errorf("%s has %+v, and %d to sweep", v.Region(), left, len(v.Unswept()))
		}
	}
	v := east.fsm.View()
	if v.meta.Archived != int64(len("stays")) || v.HistoryOf("east").Archived != 1 {
		t.Errorf("the archive has %d bytes, %+v", v.meta.Archived, v.HistoryOf("east"))
	}
	if aged, _, _ := v.Retention(east.web(), starling.Quota{MaxAge: starling.Duration(time.Hour)}, east.clock.Add(2*time.Hour)); aged.Excess != (starling.Room{Logs: 2, History: 3}) {
		t.Errorf("by age go %+v: what is in force must stay", aged.Excess)
	}

	again := shown.Artifacts[0].Digest
	east.clock = east.clock.Add(time.Second)
	east.must(east.cmd(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: again}}))
	exchange(east, west)
	if _, ok := west.fsm.View().Artifact(again); !ok || len(west.fsm.View().Unswept()) != len(shown.Artifacts)-1 {
		t.Error("an artifact that is stored again still counts as deleted")
	}
}

func TestQuotaDeletesArtifactsOnlyBeyondItsSizeOrAge(t *testing.T) {
	d := withWeb(t)
	for _, content := range []string{"A", "B", "C"} { // a millisecond apart
		d.do(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digestOf(content), App: "web", Bytes: 100}})
	}
	for name, q := range map[string]starling.Quota{"size": {ArtifactBytes: 200}, "age": {MaxAge: starling.Duration(time.Millisecond)}} {
		wantEqual(t, name, d.excess(q), []starling.Digest{digestOf("A")})
	}
}
