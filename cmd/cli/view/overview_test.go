package view

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const overviewFooter = "Everything: all   One app: starling why APP"

// problemsOf returns an overview without its deployments.
func problemsOf(o Overview) string {
	o.OmitActive, o.FullCommand = true, "all"
	return terminal.Overview(&o, noon)
}

func TestOverviewListsTheOldestDeploymentFirst(t *testing.T) {
	wantLines(t, terminal.Overview(&Overview{}, noon), "No active deployments")
	o := Overview{FullCommand: "all", Active: []*starling.Deployment{
		{ID: "d-4", App: "a", Phase: starling.PhaseQueued, CreatedAt: noon.Add(time.Second)},
		{ID: "d-3", App: "b", Phase: starling.PhaseStaging, CreatedAt: noon.Add(-time.Second), Machines: starling.Counts{Target: 1}},
		{ID: "d-2", App: "c", Phase: starling.PhaseStaging, CreatedAt: noon.Add(-time.Minute), Machines: starling.Counts{Absent: 1}},
		{ID: "d-1", App: "d", Phase: starling.PhaseStaging, CreatedAt: noon.Add(-time.Hour), Machines: starling.Counts{Broken: 1}, Paused: true},
	}}
	wantLines(t, terminal.Overview(&o, noon), "4 active deployments: 2 staging, 1 queued, 1 paused",
		"  d-1 d: paused, 1h old, healthy 0/0 (1 broken); paused until you run `starling resume d-1`", "  d-2 c: staging, 1m old, healthy 0/0 (1 absent)",
		"  d-3 b: staging, 1s old, healthy 0/1", "  d-4 a: queued, 0s old", overviewFooter)
	wantText(t, problemsOf(o), "")
}

func TestOverviewHasItsSectionsInOrder(t *testing.T) {
	errs := &starling.ProxyErrors{Count: 1, Machines: 1, Example: sample("m1", "refused")}
	wantLines(t, problemsOf(Overview{
		Apps: starling.AppStatusList{
			Unheard: []string{"ap"},
			Apps:    []starling.AppStatus{{Name: "web", Reverting: &starling.Reverting{}}, {Name: "api", Regions: []starling.AppRegion{{Name: "eu", ProxyErrors: errs}}}},
			Deleted: []starling.AppStatus{{Name: "old", Census: &starling.AppCensus{Problems: []string{""}, ProblemDetails: []starling.CensusProblem{{Text: "odd"}}}}},
		},
		Ailments: []starling.Ailment{{App: "db", Region: "eu"}},
		Regions: []starling.RegionStatus{{
			Broken: 1, BrokenSamples: []starling.BrokenNode{{Region: "eu", Node: "m2", Fault: starling.FaultDiskFull}},
			ObjectStore: &starling.ObjectStoreStatus{URL: "s3://b", CheckedAt: noon},
		}},
		Drained:  []starling.NodeStatus{{Region: "eu", Name: "m3"}},
		Warnings: []starling.Warning{{Kind: "clock", Region: "eu", Text: "late", Hint: "set it"}},
	}), "Regions that have not reported: ap (starling region list)",
		"Reverting: 1 app", "  web: machines are returning to the previous release; no rollback is needed",
		"Unhealthy: 1 app", "  db in eu: no reason was reported",
		"Broken nodes: 1 (starling node list --state broken --all-regions)", "  the disk is full: eu/m2",
		"Needs attention: 1 app", "  old: odd",
		"Proxy errors: 1 app", "  api in eu: "+errs.String(),
		"Drained or cordoned in eu: m3 (starling node undrain NAME)",
		"Warnings: 1 clock", "  eu: late", "    set it",
		"Object store s3://b: not read yet", "  The backup is not healthy. It has no snapshot yet.", overviewFooter)
}

func TestOverviewGroupsAppsByCause(t *testing.T) {
	ailment := func(app, region, reason string) starling.Ailment {
		return starling.Ailment{App: app, Region: region, Rollback: "undo " + app, Samples: []starling.FailureSample{sample("m1", reason)}}
	}
	wantLines(t, problemsOf(Overview{OutdatedSecrets: map[string][]string{"d": {"KEY"}}, Ailments: []starling.Ailment{
		ailment("c", "us", "crashed"), ailment("c", "eu", "crashed"), ailment("d", "eu", "denied"),
		ailment("b", "eu", "port 80 is closed"), ailment("a", "eu", "port 8080 is closed"), ailment("a", "us", "port 8080 is closed"),
	}}), "Unhealthy: 4 apps", "  2 apps (a, b) in eu, us: for example, port 80 is closed", "  c in eu, us: crashed", "    to roll back: undo c", "  d in eu: denied",
		"    d runs with earlier values of secrets: KEY. If those no longer work, run `starling deploy d --current` instead of a rollback", overviewFooter)
}

func TestOverviewAsksForAttentionUnlessARolloutExplainsEverything(t *testing.T) {
	for name, change := range map[string]func(*starling.AppStatus, *starling.RegionCensus){
		"no deployment":   func(s *starling.AppStatus, _ *starling.RegionCensus) { s.Next = nil },
		"not rolling out": func(s *starling.AppStatus, _ *starling.RegionCensus) { s.Next.Phase = starling.PhaseStaging },
		"down":            func(s *starling.AppStatus, _ *starling.RegionCensus) { s.Condition = starling.ConditionDown },
		"silent":          func(_ *starling.AppStatus, r *starling.RegionCensus) { r.Silent = true },
		"unknown":         func(_ *starling.AppStatus, r *starling.RegionCensus) { r.Unknown = 1 },
		"unhealthy":       func(_ *starling.AppStatus, r *starling.RegionCensus) { r.Unhealthy = 1 },
		"failed":          func(_ *starling.AppStatus, r *starling.RegionCensus) { r.Others[0].Reason = starling.CensusFailed },
	} {
		t.Run(name, func(t *testing.T) {
			apps := []starling.AppStatus{{Name: "web", Condition: starling.ConditionUpdating, Next: &starling.DeploymentBrief{Phase: starling.PhaseRollingOut}, Census: &starling.AppCensus{
				Regions:  []starling.RegionCensus{{Others: []starling.MachineGroup{{Reason: starling.CensusWaiting}, {Reason: starling.CensusFetching}, {Reason: starling.CensusSwitching}}}},
				Problems: []string{""}, ProblemDetails: []starling.CensusProblem{{Region: "eu", Reason: starling.CensusWaiting, Text: "3 machines wait"}},
			}}}
			o := Overview{Apps: starling.AppStatusList{Apps: apps}}
			wantText(t, problemsOf(o), "")
			change(&apps[0], &apps[0].Census.Regions[0])
			wantLines(t, problemsOf(o), "Needs attention: 1 app", "  web in eu: waiting for a later wave", overviewFooter)
		})
	}
	for _, reason := range []starling.CensusReason{starling.CensusAbsent, starling.CensusSwitching, starling.CensusUnhealthy} {
		wantText(t, censusCause(starling.CensusProblem{Reason: reason}), "machines are "+reason.Text())
	}
}

func TestOverviewDoesNotRepeatBrokenNodesAsWarnings(t *testing.T) {
	regions := []starling.RegionStatus{
		{Name: "eu", Broken: 2, BrokenSamples: []starling.BrokenNode{{Region: "eu", Node: "full", Fault: starling.FaultDiskFull}, {Region: "eu", Node: "ro", Fault: starling.FaultDiskReadOnly}}},
		{Name: "us"},
		{Name: "ap", Broken: 1},
	}
	wantLines(t, problemsOf(Overview{Regions: regions, Warnings: []starling.Warning{{Kind: starling.WarningNodeBroken, Region: "ap"}}}),
		"Broken nodes: 3 (starling node list --state broken --all-regions)",
		"  the disk is full: eu/full, in a sample of 2", "  the disk is read-only: eu/ro, in a sample of 2", overviewFooter)
	for w, want := range map[starling.Warning]int{
		{Kind: starling.WarningNodeBroken, Region: "eu"}:                  0,
		{Kind: starling.WarningNodeBroken, Region: "us"}:                  1,
		{Kind: starling.WarningWorkerFull, Region: "eu", Subject: "full"}: 0,
		{Kind: starling.WarningCacheFull, Region: "eu", Subject: "full"}:  0,
		{Kind: starling.WarningCacheFull, Region: "eu", Subject: "ro"}:    1,
		{Kind: starling.WarningCacheFull, Region: "us", Subject: "full"}:  1,
		{Kind: "clock", Region: "eu", Subject: "full"}:                    1,
	} {
		if got := len(withoutBroken([]starling.Warning{w}, regions)); got != want {
			t.Errorf("%+v is shown %d times, want %d", w, got, want)
		}
	}
}

func TestOverviewShowsTheFirstWarningOfEachKind(t *testing.T) {
	wantLines(t, problemsOf(Overview{Warnings: []starling.Warning{
		{Kind: "disk", Region: "ap", Text: "small"}, {Kind: "clock", Region: "eu", Text: "late"}, {Kind: "clock", Region: "us", Text: "early", Hint: "unseen"},
	}}), "Warnings: 2 clock, 1 disk", "  eu: late (and 1 similar in us)", "  ap: small", overviewFooter)
}

func TestOverviewNamesThreeDrainedMachines(t *testing.T) {
	var o Overview
	for i, want := range []string{"m0", "m0, m1", "m0, m1, m2", "m0, m1, m2, and more"} {
		o.Drained = append(o.Drained, starling.NodeStatus{Region: "eu", Name: fmt.Sprint("m", i)})
		wantLines(t, problemsOf(o), "Drained or cordoned in eu: "+want+" (starling node undrain NAME)")
	}
}

func TestOverviewFitsTheScreen(t *testing.T) {
	o := &Overview{Active: slices.Repeat([]*starling.Deployment{{CreatedAt: noon}}, 30)}
	for style, want := range map[Style]int{
		{}: 23, {Rows: 50}: 23, {Rows: 10, Columns: 80}: 23, {Rows: 25, Columns: 80}: 24, {Rows: 31, Columns: 80}: 30, {Rows: 32, Columns: 80, Colour: true}: 30,
	} {
		if got := strings.Count(style.Overview(o, noon), "\n"); got != want {
			t.Errorf("%+v: %d rows, want %d", style, got, want)
		}
	}
	long := strings.Repeat("x", 300)
	o = &Overview{OmitActive: true, FullCommand: "all", Warnings: []starling.Warning{{Kind: "k", Region: "eu", Text: long, Hint: long}}}
	for columns, want := range map[int]int{0: 160, 1: 80, 41: 82} {
		wantLines(t, Style{Columns: columns}.Overview(o, noon), "Warnings: 1 k", starling.Clip("  eu: "+long, want), "    "+long, overviewFooter)
	}
}
