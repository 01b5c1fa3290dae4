package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestAnAppsStatusFollowsItsMachines(t *testing.T) {
	b := oneRegion(t, 2)
	b.app("web", func(a *starling.App) { a.Deploy.Strategy.AutoRevert = false })
	term := b.elect()
	want := func(c starling.Condition, healthy int) starling.AppStatus {
		t.Helper()
		b.clock.advance(countsFor)
		b.look(term)
		all, err := b.server.AppStatuses(t.Context(), "web")
		if err != nil {
			t.Fatal(err)
		}
		a := all.Apps[0]
		if a.Condition != c || len(a.Regions) > 0 && a.Regions[0].Healthy != healthy || len(a.Regions) == 0 && healthy > 0 {
			t.Fatalf("want %s on %d: %+v", c, healthy, all)
		}
		return a
	}
	want(starling.ConditionUndeployed, 0)
	d := b.submit("d1", "web", starling.Digest{})
	b.built("d1", starling.DigestOf([]byte("v1")), &starling.CommitLog{Commits: []starling.Commit{{SHA: d.SHA, Subject: "one"}}})
	want(starling.ConditionUndeployed, 0)
	b.rollOut(term, "d1", "m0", "m1")
	if a := want(starling.ConditionHealthy, 2); a.Release.Commit.Subject != "one" || a.Release.Actor != d.Actor || a.Next != nil {
		t.Errorf("%+v", a.Release)
	}
	b.say(term, starling.MachineReport{Node: "m1", App: "web", State: starling.MachineActivating, Ailing: true, Reason: "crashed"})
	if a := want(starling.ConditionAiling, 1); a.AilingSince.IsZero() {
		t.Error("ailing since never")
	}

	v2 := b.artifact("v2")
	b.submit("d2", "web", v2)
	b.submit("d3", "web", starling.Digest{})
	b.look(term)
	b.report(term, "web", starling.MachineFetching, "m0", "m1")
	if a := want(starling.ConditionHealthy, 2); a.Release.ID != "d1" || a.Next.ID != "d2" || a.Behind != 1 {
		t.Errorf("while the next is fetched: %+v", a)
	}
	b.place(term, v2)
	b.report(term, "web", starling.MachineStaged, "m0", "m1")
	b.run(term, 5*second, second, func() bool { return b.deployment("d2").Phase == starling.PhaseRollingOut })
	b.report(term, "web", starling.MachineHealthy, "m0")
	want(starling.ConditionUpdating, 1)
	if _, err := b.server.Act(t.Context(), "ann", "d2", starling.ActionAbort, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	want(starling.ConditionMixed, 1)
	if _, err := b.server.AppStatuses(t.Context(), "wbe"); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("an unknown app: %v", err)
	}
	b.server.setTerm(nil)
	b.clock.advance(countsFor)
	if all, err := b.server.AppStatuses(t.Context(), ""); err != nil || len(all.Unheard) != 1 || all.Apps[0].Condition != starling.ConditionUnknown || all.Apps[0].Release == nil {
		t.Errorf("without a leader: %+v, %v", all, err)
	}
}

func TestTheStatusOfAThousandApps(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := oneRegion(t, 2)
	b.elect()
	for i := range raftfsm.MaxListed + 1 {
		name := fmt.Sprintf("app-%d", i)
		b.app(name, nil)
		b.submit("d-"+name, name, starling.Digest{})
	}
	began := time.Now()
	all, err := b.server.AppStatuses(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(all)
	if t.Logf("%d bytes in %s", len(text), time.Since(began)); err != nil || strings.Count(string(text), `"next"`) != raftfsm.MaxListed+1 {
		t.Errorf("not each has its deployment: %v", err)
	}
}

func TestALookPassesOverASilentWorker(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var board lookBoard
		app := &starling.App{Home: "us", Deploy: starling.DeploySpec{Provenance: &starling.ProvenanceDemand{Signers: []string{"us/w*"}}}}
		ask := func() (rpc.LookResult, error) {
			return board.ask(t.Context(), &openLook{Look: rpc.Look{ID: "q"}, app: app, result: make(chan rpc.LookResult, 1)})
		}
		go func() {
			time.Sleep(time.Second)
			if board.take("other") != nil || board.take("w1") == nil || board.take("w2") != nil {
				t.Error("it is not for one of the app's signers alone")
			}
			board.end("other", "q", rpc.LookResult{Problem: "unasked"})
			time.Sleep(offerEvery)
			if board.take("w1") != nil || board.take("w2") == nil {
				t.Error("it is not offered to another")
			}
			board.end("w2", "q", rpc.LookResult{})
		}()
		if r, err := ask(); err != nil || r.Problem != "" {
			t.Errorf("%+v, %v", r, err)
		}
		if _, err := ask(); !errors.Is(err, starling.ErrConflict) || len(board.open) != 0 {
			t.Errorf("when nobody answers: %v", err)
		}
	})
}
