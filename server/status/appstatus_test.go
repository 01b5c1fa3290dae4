package status_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/status"
)

func TestAnAppsStatusFollowsItsMachines(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", func(a *starling.App) { a.Deploy.Strategy.AutoRevert = false })
	term := b.Elect()
	want := func(c starling.Condition, healthy int) starling.AppStatus {
		t.Helper()
		b.Clock.Advance(status.CountsFor)
		b.Look(term)
		all, err := b.Server.Status.AppStatuses(t.Context(), "web")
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
	d := b.Submit("d1", "web", starling.Digest{})
	built(b, "d1", starling.DigestOf([]byte("v1")), &starling.CommitLog{Commits: []starling.Commit{{SHA: d.SHA, Subject: "one"}}})
	want(starling.ConditionUndeployed, 0)
	b.RollOut(term, "d1", "m0", "m1")
	if a := want(starling.ConditionHealthy, 2); a.Release.Commit.Subject != "one" || a.Release.Actor != d.Actor || a.Next != nil {
		t.Errorf("%+v", a.Release)
	}
	b.Say(term, starling.MachineReport{Node: "m1", App: "web", State: starling.MachineActivating, Ailing: true, Reason: "crashed"})
	if a := want(starling.ConditionAiling, 1); a.AilingSince.IsZero() {
		t.Error("ailing since never")
	}

	v2 := b.Artifact("v2")
	b.Submit("d2", "web", v2)
	b.Submit("d3", "web", starling.Digest{})
	b.Look(term)
	b.Say(term, running(b, "m0", "d1", starling.MachineFetching), running(b, "m1", "d1", starling.MachineFetching))
	if a := want(starling.ConditionHealthy, 2); a.Release.ID != "d1" || a.Next.ID != "d2" || a.Behind != 1 {
		t.Errorf("while the next is fetched: %+v", a)
	}
	b.Place(term, v2)
	b.Report(term, "web", starling.MachineStaged, "m0", "m1")
	b.Run(term, 5*time.Second, time.Second, func() bool { return b.Deployment("d2").Phase == starling.PhaseRollingOut })
	b.Report(term, "web", starling.MachineHealthy, "m0")
	want(starling.ConditionUpdating, 1)
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "d2", starling.ActionAbort, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	want(starling.ConditionMixed, 1)
	if _, err := b.Server.Status.AppStatuses(t.Context(), "wbe"); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("an unknown app: %v", err)
	}
	b.Server.Replica.SetTerm(nil)
	b.Clock.Advance(status.CountsFor)
	if all, err := b.Server.Status.AppStatuses(t.Context(), ""); err != nil || len(all.Unheard) != 1 || all.Apps[0].Condition != starling.ConditionUnknown || all.Apps[0].Release == nil {
		t.Errorf("without a leader: %+v, %v", all, err)
	}
}

func TestTheStatusOfAThousandApps(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.OneRegion(t, 2)
	b.Elect()
	for i := range raftfsm.MaxListed + 1 {
		name := fmt.Sprintf("app-%d", i)
		b.App(name, nil)
		b.Submit("d-"+name, name, starling.Digest{})
	}
	began := time.Now()
	all, err := b.Server.Status.AppStatuses(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(all)
	if t.Logf("%d bytes in %s", len(text), time.Since(began)); err != nil || strings.Count(string(text), `"next"`) != raftfsm.MaxListed+1 {
		t.Errorf("not each has its deployment: %v", err)
	}
}
