package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestHowSoonAChangedReportIsSent(t *testing.T) {
	type report = starling.RegionReport
	const atOnce, soon, eventually = 0, 500 * time.Millisecond, 2 * time.Second
	broken := []starling.FaultGroup{{Fault: starling.FaultDiskFull, Machines: 1, Target: 1}}
	for name, c := range map[string]struct {
		both   func(*report) // may be nil
		change func(*report)
		after  time.Duration
	}{
		"nothing":                    {change: func(*report) {}, after: eventually},
		"one more machine is staged": {change: func(r *report) { r.Counts.Staged++ }, after: soon},
		"the rest are staged":        {change: func(r *report) { r.Counts.Staged = 9 }},
		"the wave has settled":       {change: func(r *report) { r.Counts.Healthy = 3 }},
		"the app":                    {change: func(r *report) { r.App = "api" }},
		"the generation":             {change: func(r *report) { r.Generation.Sequence++ }},
		"the revision":               {change: func(r *report) { r.Revision++ }},
		"a machine has failed":       {change: func(r *report) { r.Counts.Failed++ }},
		"one has failed to stop":     {change: func(r *report) { r.Counts.Leaving.Failed++ }},
		"one is broken":              {change: func(r *report) { r.Faults = broken }},
		"one is still broken":        {both: func(r *report) { r.Faults = broken }, change: func(*report) {}, after: eventually},
		"the artifact is placed":     {change: func(r *report) { r.Placing.Placed = true }},
		"an upgrade has failed":      {change: func(r *report) { r.Upgrades.Failed = "s1: crashed" }},
	} {
		last := report{App: "web", Counts: starling.Counts{Target: 10, Staged: 4, Due: 4, Failed: 1}}
		if c.both != nil {
			c.both(&last)
		}
		next := last
		c.change(&next)
		for _, since := range []time.Duration{atOnce, soon - 1, soon, eventually - 1, eventually} {
			if got := WorthSending([]report{next}, []report{last}, since); got != (since >= c.after) {
				t.Errorf("%s, %v after the last: %v", name, since, got)
			}
		}
	}
}

func TestRegionsReportWhileTheHomeNeedsIt(t *testing.T) {
	watched := withStrategy(starling.Strategy{AutoRevert: true, Traffic: &starling.TrafficAnalysis{Watch: starling.Duration(time.Hour)}})
	held := withStrategy(starling.Strategy{Approval: true})
	hasProxy := func(a *starling.App) {
		a.Deploy.Port, a.Deploy.Switch, a.Deploy.Health = 8080, starling.SwitchProxy, &starling.Health{HTTP: "http://127.0.0.1:$PORT/"}
	}
	for name, c := range map[string]struct {
		before   func(*world)
		reported bool
	}{
		"during a deployment":       {func(w *world) { w.app("web", held); w.deploy("web") }, true},
		"not if that excludes them": {func(w *world) { w.app("web", held, onlyInEast); w.deploy("web") }, false},
		"while the app leaves them": {func(w *world) { w.release("web"); w.app("web", held, onlyInEast); w.deploy("web") }, true},
		"not after a deployment":    {func(w *world) { w.release("web") }, false},
		"during a watch":            {func(w *world) { w.release("web"); w.app("web", watched, hasProxy); w.release("web") }, true},
		"not if the watch excludes them": {func(w *world) {
			w.app("web", watched, hasProxy, onlyInEast)
			w.release("web")
			w.release("web")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			c.before(w)
			w.settle()
			if got := west.leader.ReportsFor(west.view(), "east", w.Now); (len(got) == 1) != c.reported {
				t.Errorf("west sends %+v", got)
			}
			if got := west.leader.ReportsFor(west.view(), "north", w.Now); len(got) > 0 {
				t.Errorf("west sends %+v to another home", got)
			}
			w.reportAsWest(starling.RegionReport{})
			if _, kept := w.leader.HomeReports.Of("web")["west"]; kept != c.reported {
				t.Errorf("the home keeps a report: %v", kept)
			}
			west.withholdReports()
			if got := west.leader.ReportsFor(west.view(), "east", w.Now); len(got) > 0 {
				t.Errorf("west sends %+v before it knows its members", got)
			}
		})
	}
}

func TestARegionReportsOnAGoalBeforeItHasTheDeployment(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	west.cutOff = true
	w.deploy("web")
	w.settle()
	batch := w.leader.Batch(w.view(), 0).Mirror
	batch.Deployments = nil
	west.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch})
	w.settle()
	if got := west.leader.ReportsFor(west.view(), "east", w.Now); len(got) != 1 {
		t.Errorf("west sends %+v", got)
	}
}

func TestTheHomeRefusesAnInvalidReport(t *testing.T) {
	w := newWorld(t, 0)
	report := starling.RegionReport{Region: "west", App: "web", Placing: starling.Placing{ChunksDone: -1}}
	if err := w.leader.RegionReports(w.view(), []starling.RegionReport{report}, w.Now); err == nil {
		t.Error("a negative count is accepted")
	}
}

func TestALeaderReportsOnlyWhatItKnows(t *testing.T) {
	w := newWorld(t, 1)
	want := func(when string, reported bool) {
		t.Helper()
		if r, ok := w.leader.ReportOn(w.view(), "web", w.Now); ok != reported {
			t.Errorf("%s: %+v, %v", when, r, ok)
		}
	}
	want("without a goal", false)
	id := w.deploy("web")
	w.reach(id, starling.PhaseReplicating)
	want("before it has seen the goal", false)
	w.round()
	want("afterwards", true)

	w.elect(w.testRegion)
	w.leader.Decide(w.view(), w.Now)
	want("before its cells have reported", false)
	w.leader.Conf.Settled = w.Now.Add(1)
	w.round()
	want("before it knows its members", false)
	w.skip(1)
	want("once it does", true)

	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	w.settle()
	want("for a goal without an artifact", false)
}

func TestAReportHasTheProgressOfTheRegionsCaches(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	west.onCache = func(r *rpc.CacheReport) {
		holdsOneChunk(r)
		for i := range r.Holds {
			r.Holds[i].WANBytes = 250
		}
	}
	w.deploy("web")
	w.settle()
	r, _ := west.leader.ReportOn(west.view(), "web", w.Now)
	if r.Placing != (starling.Placing{Name: "west", ChunksDone: 1, ChunksTotal: 4}) || r.Bytes.WAN != 250 || !r.Marks.FirstByte.Equal(w.Now) {
		t.Errorf("got %+v", r)
	}
}
