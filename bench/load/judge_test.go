package load

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// testRecord lasts from 10 s to 12 s. Its app has a machine in each of r1 and r2.
func testRecord(kind stepKind, v version, phase starling.Phase) *record {
	return &record{app: &appPlan{home: "r1", machines: testNodes(starling.RoleMachine, 2, 2)}, kind: kind, version: v,
		submitted: 10 * time.Second, ended: 12 * time.Second, deployment: starling.Deployment{ID: "d", Phase: phase}}
}

func runs(a, b version) map[string]version { return map[string]version{"machine0": a, "machine1": b} }

func absence(region string) fault {
	return fault{node{name: region, region: region}, absentRegion, 0, unrepaired}
}

func TestMachinesDecideTheOutcome(t *testing.T) {
	const succeeded, failed = starling.PhaseSucceeded, starling.PhaseFailed
	second := testNodes(starling.RoleMachine, 2, 2)[1]
	for name, c := range map[string]struct {
		kind    stepKind
		phase   starling.Phase
		running map[string]version
		faults  []fault
		wrong   bool
	}{
		"shipped":                 {stepCommit, succeeded, runs(2, 2), nil, false},
		"working machine behind":  {stepCommit, succeeded, runs(2, 1), nil, true},
		"broken machine behind":   {stepCommit, succeeded, runs(2, 1), []fault{{second, frozen, 11 * time.Second, unrepaired}}, false},
		"repaired machine behind": {stepCommit, succeeded, runs(2, 1), []fault{{second, frozen, 0, 9 * time.Second}}, true},
		"absent region behind":    {stepCommit, succeeded, runs(2, 1), []fault{absence("r2")}, false},
		"runs nowhere":            {stepCommit, succeeded, runs(1, 1), []fault{absence("r1"), absence("r2")}, true},
		"failed":                  {stepCommit, failed, runs(2, 2), nil, true},
		"rollback failed":         {stepRollback, failed, runs(2, 2), nil, true},
		"bad reverted":            {stepBad, failed, runs(1, 1), nil, false},
		"bad remains":             {stepBad, failed, runs(1, 2), nil, true},
		"bad succeeded":           {stepBad, succeeded, runs(1, 1), nil, true},
		"bad unended":             {stepBad, starling.PhaseStaging, runs(1, 1), nil, true},
	} {
		r := testRecord(c.kind, 2, c.phase)
		r.mismatches = r.compare(c.running, c.faults, r.ended)
		if s := summarize([]*record{r}, 1, c.faults); (s.wrong() != nil) != c.wrong || (len(s.Problems) == 1) != c.wrong {
			t.Errorf("%s: %v: %+v", name, s.wrong(), s)
		}
	}
}

func TestSupersededCommitShipsWithItsReplacement(t *testing.T) {
	for _, phase := range []starling.Phase{starling.PhaseSucceeded, starling.PhaseFailed} {
		r, next := testRecord(stepBurst, 1, starling.PhaseCancelled), testRecord(stepBurst, 2, phase)
		if r.later = []*record{next}; r.shipped() {
			t.Error("a cancelled commit shipped")
		}
		r.deployment.SupersededBy, next.deployment.ID, next.ended = "next", "next", time.Minute
		if r.shipped() != next.succeeded() || r.latency() != 50*time.Second {
			t.Errorf("%s: shipped %t after %s", phase, r.shipped(), r.latency())
		}
	}
}

func TestOnlyTheAppsRegionsExcuseADelay(t *testing.T) {
	for region, class := range map[string]string{"r2": "absent_region", "r3": "good"} {
		if s := summarize([]*record{testRecord(stepCommit, 1, starling.PhaseSucceeded)}, 1, []fault{absence(region)}); s.Latency[class].P95 != 2 {
			t.Errorf("%s: %v", region, s.Latency)
		}
	}
}

func TestEndState(t *testing.T) {
	var h history
	for i, c := range []struct {
		r       *record
		running map[string]version
		wrong   int
	}{
		{testRecord(stepCommit, 1, starling.PhaseSucceeded), runs(1, noVersion), 1},
		{testRecord(stepCommit, 2, starling.PhaseSucceeded), runs(1, 1), 2},
		{testRecord(stepCommit, 3, starling.PhaseFailed), runs(2, 2), 0},
		{testRecord(stepBad, 4, starling.PhaseSucceeded), runs(4, 4), 2},
		{testRecord(stepRollback, 1, starling.PhaseSucceeded), runs(1, 1), 0},
		{testRecord(stepCommit, 5, starling.PhaseRollingOut), runs(5, 5), 0},
		{testRecord(stepCommit, 6, starling.PhaseRollingOut), runs(1, 6), 1},
	} {
		h.add(c.r)
		if got := h.wrongMachines(c.r.app.machines, c.running); len(got) != c.wrong {
			t.Errorf("step %d: %v", i, got)
		}
	}
}

func TestTargets(t *testing.T) {
	fast, delayed, lost := testRecord(stepCommit, 1, starling.PhaseSucceeded), testRecord(stepCommit, 1, starling.PhaseSucceeded), testRecord(stepCommit, 1, starling.PhaseFailed)
	delayed.ended = time.Minute
	for _, c := range []struct {
		delayed, lost, machines int
		missed, wrong           bool
	}{{delayed: 50}, {delayed: 51, missed: true}, {lost: 1}, {lost: 2, wrong: true}, {machines: 1, wrong: true}} {
		records := slices.Concat(slices.Repeat([]*record{fast}, 1000-c.delayed-c.lost), slices.Repeat([]*record{delayed}, c.delayed), slices.Repeat([]*record{lost}, c.lost))
		res := result{summary: summarize(records, 1000, nil), Baseline: new(summarize(records[:1], 1, nil)), MachinesWrong: c.machines}
		if out := res.outcome(); (out.Broken != nil) != c.wrong || (len(out.Missed) > 0) != c.missed {
			t.Errorf("%+v: %v, %v", c, out.Broken, out.Missed)
		}
	}
}

func TestOverdueDeploymentShipsButMissesTheTarget(t *testing.T) {
	r := testRecord(stepCommit, 1, starling.PhaseSucceeded)
	r.overdue = true
	res := result{summary: summarize([]*record{r}, 1, nil)}
	if out := res.outcome(); res.GoodShipped != 1 || out.Broken != nil || len(out.Missed) != 1 {
		t.Errorf("%d shipped: %v, %v", res.GoodShipped, out.Broken, out.Missed)
	}
}

func TestTheReportSaysWhichCommitsItsPercentileOmits(t *testing.T) {
	commits := func() []*record { return []*record{testRecord(stepCommit, 1, starling.PhaseSucceeded)} }
	r := result{summary: summarize(commits(), 1, []fault{absence("r2")}), Baseline: new(summarize(commits(), 1, nil))}
	if notes := strings.Join(r.outcome().Notes, "\n"); !strings.Contains(notes, "that omits 1 that may have waited for an absent region; their p95 is 2.0 s") {
		t.Error(notes)
	}
}
