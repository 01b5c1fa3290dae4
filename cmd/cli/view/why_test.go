package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyReadsWell(t *testing.T) {
	y := &starling.Why{
		Deployment: "d-1", App: "hello", Phase: starling.PhaseStaging, PhaseMS: 12_000, Answer: []string{"It waits for machines: 7 of 9 machines staged in us."},
		Bytes: starling.Bytes{Artifact: 1e9, CacheOut: 2e9, Peer: 8e9, PeerRack: 5e9, PeerZone: 3e9, WAN: 1e9},
		Regions: []starling.RegionWhy{
			{Placing: starling.Placing{Name: "us", Placed: true, ChunksDone: 9, ChunksTotal: 9}, Heard: true, Target: 9, Staged: 7, Failed: 1, Bytes: starling.Bytes{Peer: 8e9}},
			{Placing: starling.Placing{Name: "eu", ChunksTotal: 9}},
		},
		Machines: starling.Counts{
			Slowest:    []starling.SlowMachine{{Node: "m7", Region: "us", FetchMS: 61_000, Bound: starling.BoundPeerLink}},
			Distrusted: []starling.Accused{{Node: "c1", Region: "us", Cache: true, By: "m1", Accusers: 3, Reason: "sent a chunk whose bytes do not match its digest"}},
			Samples:    []starling.FailureSample{{Node: "m2", Region: "us", Reason: "disk full"}},
		},
	}
	out := piped.Why(y)
	testenv.WantLines(t, out, "d-1 of hello is staging for 12s; took: queued", "It waits for machines: 7 of 9 machines staged in us.", "caches 2.0 GB 20.0 %", "same rack 5.0 GB 50.0 %",
		"same zone 3.0 GB 30.0 %", "between regions 1.0 GB", "us true 9/9 7/9 0 1", "eu false 0/9 - -", "m7 us 1m1s links of peers",
		"c1 (cache) us m1 and 2 more sent a chunk", "failed: us/m2: disk full")
	t.Log("\n" + out)
}

func TestAccountReadsWell(t *testing.T) {
	a := &starling.Account{
		Node: "m1", Region: "us", Zone: "a", Artifact: starling.DigestOf([]byte("v1")), Chunks: 3, TookMS: 4000, EndedAt: time.Now(),
		Bytes: starling.Bytes{Artifact: 3e6, CacheOut: 1e6, Peer: 2e6, PeerRack: 2e6}, BestBytesPerSecond: 12_500_000, CapBytesPerSecond: 25_000_000,
		Time: []starling.BoundTime{{Bound: starling.BoundOwnLink, MS: 3000, Chunks: 2}, {Bound: "moon_phase", MS: 1000, Chunks: 1}, {Bound: starling.BoundCPU}},
		Sources: []starling.SourceAccount{
			{Name: "cache-1", Kind: starling.SourceCache, Bytes: 1e6, Chunks: 1, ActiveMS: 500, WaitMS: 40},
			{Name: "m2", Kind: starling.SourceRack, Bytes: 2e6, Chunks: 2, ActiveMS: 1000, WaitMS: 300, Failures: map[string]int{"timeout": 2, "busy": 1}},
			{Name: "m9", Kind: starling.SourceRack, Failures: map[string]int{"corrupt": 1}, Distrusted: "sent wrong bytes"},
		},
		Trace: starling.ChunkTrace{Chunk: []int32{2, 0, 1}, Source: []int32{0, 1, 1}, TookMS: []int32{50, 60, 70}, Bound: []int32{0, 1, 0}, Omitted: 5},
	}
	for i := range maxSourcesShown {
		a.Sources = append(a.Sources, starling.SourceAccount{Name: "n" + strings.Repeat("x", i), Kind: starling.SourceRegion})
	}
	out := piped.Account(a)
	testenv.WantLines(t, out, "m1 in us (zone a, rack -):", "3.0 MB in 4s, done", "caches 1.0 MB 33.3 %", "its own link 3s 75.0 % 2", "moon_phase 1s 25.0 % 1",
		"12.5 MB/s; download cap 25.0 MB/s", "cache-1 caches 1.0 MB 33.3 % 2.0 MB/s 40ms - ", "m2 same rack 2.0 MB 66.7 % 2.0 MB/s 60ms 1 busy, 2 timeout",
		"m9 same rack 0 B 0.0 % 0.0 MB/s 0s 1 corrupt sent wrong bytes", "and 3 more: --json shows all")
	if strings.Contains(out, "CPU") {
		t.Error("what took no time is shown")
	}
	if strings.Index(out, "m9 ") > strings.Index(out, "m2 ") {
		t.Error("the liar does not come first")
	}
	t.Log("\n" + out)
	out = piped.Chunks(a)
	testenv.WantLines(t, out, "2 cache-1 caches 50ms its own link 0 m2 same rack 60ms moon_phase 1 m2", "and 5 more")
}

func TestWhyHasTablesOnATerminalOnlyIfTheyHaveContent(t *testing.T) {
	const noTime = "; took: queued 0s, build 0s, replicate 0s, stage 0s, roll-out 0s"
	y := &starling.Why{Deployment: "d-1", App: "web", Phase: starling.PhaseQueued, PhaseMS: 1000, Answer: []string{"a\nb"}, Regions: []starling.RegionWhy{{}}}
	wantLines(t, terminal.Why(y), "d-1 of web is queued for 1s", "  a; b")
	wantParts(t, piped.Why(y), "d-1 of web is queued for 1s"+noTime+"\n  a; b\n\nFROM", "\nREGION")
	for phase, verb := range map[starling.Phase]string{starling.PhaseSucceeded: "has", starling.PhaseFailed: "has", starling.PhaseCancelled: "is"} {
		y.Phase = phase
		wantText(t, firstLine(terminal.Why(y)), fmt.Sprint("d-1 of web ", verb, " ", phase))
		wantText(t, firstLine(piped.Why(y)), fmt.Sprint("d-1 of web is ", phase, noTime))
	}
	for _, r := range []starling.RegionWhy{{Heard: true}, {Placing: starling.Placing{Placed: true}}, {Placing: starling.Placing{ChunksTotal: 1}}} {
		wantParts(t, terminal.Why(&starling.Why{Regions: []starling.RegionWhy{r}}), "\nREGION")
	}
	wantParts(t, terminal.Why(&starling.Why{Bytes: starling.Bytes{Artifact: 1}}), "\nREGION")
}

func TestWhyOfATransfer(t *testing.T) {
	y := &starling.Why{
		Deployment: "d-1", App: "web", Phase: starling.PhaseCancelled, Reason: "a\nb", Answer: []string{"Long."}, Brief: []string{"Short."},
		Timings: starling.Timings{QueuedMS: 1, ApprovalMS: 1}, Bytes: starling.Bytes{Artifact: 9, WAN: 8}, Traffic: &starling.AppTraffic{NoData: 1},
		Fence: &starling.Fence{Index: 7, Generation: release(3), Goal: release(4)},
		Regions: []starling.RegionWhy{
			{Placing: starling.Placing{Name: "eu", ChunksDone: 1, ChunksTotal: 2}, Heard: true, SilentMS: 10, Target: 6, Staged: 5, Healthy: 4, Failed: 3, Bytes: starling.Bytes{CacheOut: 7, Peer: 8, WAN: 9}},
			{Placing: starling.Placing{Name: "us", Placed: true, ChunksDone: 3, ChunksTotal: 4}},
		},
		Machines: starling.Counts{
			Slowest:    []starling.SlowMachine{{Node: "m1", Region: "eu", FetchMS: 5, Bound: starling.BoundPrepare}},
			Distrusted: []starling.Accused{{Node: "m2", Region: "eu", By: "m1", Reason: "lied"}},
			Samples:    []starling.FailureSample{sample("m3", "c\nd")},
		},
	}
	wantRows(t, terminal.Why(y), "d-1 of web is cancelled; took: queued 1ms, build 0s, replicate 0s, stage 0s, approval 1ms, roll-out 0s",
		"  reason: a", "    b", "  release 3 was withdrawn", "  Long.", "  traffic: no data from 1 machine", "",
		"FROM|BYTES|SHARE", "caches|0 B|-", "same rack|0 B|-", "same zone|0 B|-", "same region|0 B|-", "own disk|0 B|-", "between regions|8 B|", "artifact|9 B|", "",
		"REGION|PLACED|CHUNKS|STAGED|HEALTHY|FAILED|CACHES|PEERS|WAN|HEARD", "eu|false|1/2|5/6|4|3|7 B|8 B|9 B|10ms ago", "us|true|3/4|-|-|-|-|-|-|-", "",
		"SLOWEST|REGION|FETCH|MOSTLY", "m1|eu|5ms|manifest and clones", "", "DISTRUSTED|REGION|BY|BECAUSE IT", "m2|eu|m1|lied", "failed: eu/m3: c", "    d")
	wantLines(t, piped.fenceLine(y.Fence), "  fenced at log index 7; release 3 was withdrawn")
	wantText(t, terminal.fenceLine(&starling.Fence{Index: 7}), "")
}

func TestWhyOfAReleaseIsBriefOnATerminal(t *testing.T) {
	y := &starling.Why{
		Deployment: "d-1", App: "web", Phase: starling.PhaseRollingOut, Reason: "crashed; its last output: cut", Answer: []string{"Long."}, Brief: []string{"Short."},
		Timings: starling.Timings{QueuedMS: 1}, Traffic: &starling.AppTraffic{NoData: 1},
		Machines: starling.Counts{Target: 5, Staged: 2, Due: 5, Healthy: 1, Failed: 3, Samples: []starling.FailureSample{
			sample("m1", "no space"), sample("m2", "pid 10; its last output:\nwhole"), sample("m3", "pid 7; its last output:\nwhole"),
		}},
	}
	wantLines(t, terminal.Why(y), "d-1 of web is rolling_out for 0s", "  reason: crashed", "  Short.",
		"  A failing health check is reported at its deadline. To see the app's output now: starling logs web", "  traffic: no data from 1 machine",
		"failed: eu/m2: pid 10; its last output:", "    whole", "failed in a similar way: eu/m3", "failed: eu/m1: no space")
	wantParts(t, piped.Why(y), "  reason: crashed; its last output: cut\n  Long.\n")
	y.Machines.Due, y.Machines.Samples = 4, y.Machines.Samples[:1]
	wantText(t, startingAdvice(y), "")
	y.Machines.Due, y.Phase = 5, starling.PhaseFailed
	wantText(t, startingAdvice(y), "")
}

func TestWhyConcernsTheReleaseOnceItsTransferIsOver(t *testing.T) {
	const rolling = starling.PhaseRollingOut
	staged, ailments := starling.Counts{Target: 1, Staged: 1}, []starling.Ailment{{}}
	region := func(done int, placed bool) []starling.RegionWhy {
		return []starling.RegionWhy{{Placing: starling.Placing{ChunksDone: done, ChunksTotal: 2, Placed: placed}}}
	}
	for want, all := range map[bool][]starling.Why{
		true: {
			{Phase: rolling, Machines: staged, Regions: region(2, false)},
			{Phase: rolling, Machines: staged, Regions: region(1, true)},
			{Phase: starling.PhaseFailed, Machines: starling.Counts{Target: 2, Staged: 1, Failed: 1}},
			{Phase: starling.PhaseSucceeded, Ailments: ailments},
		},
		false: {
			{Phase: rolling},
			{Phase: rolling, Machines: staged, Regions: region(1, false)},
			{Phase: rolling, Machines: starling.Counts{Target: 2, Staged: 1}},
			{Phase: rolling, Machines: starling.Counts{Target: 1, Staged: 1, Distrusted: []starling.Accused{{}}}},
			{Phase: starling.PhaseSucceeded, Machines: staged},
			{Phase: starling.PhaseStaging, Machines: staged, Ailments: ailments},
		},
	} {
		for i := range all {
			if concernsRelease(&all[i]) != want {
				t.Errorf("case %d is not %v", i, want)
			}
		}
	}
}

func TestFailureTextShowsTheOutputOrWhyThereIsNone(t *testing.T) {
	y := &starling.Why{App: "web"}
	wantText(t, Style{}.FailureText(y), "")
	y.Output = &starling.Output{Region: "eu", Machine: "m1", Text: "a\x1b[2J\nb\n"}
	wantLines(t, Style{}.FailureText(y), "output of web on eu/m1 before the failure:", `  a\x1b[2J`, "  b")
	y.Output.Note, y.Reverting = "not\npermitted", &starling.Reverting{From: "d-1", To: digestA}
	wantLines(t, Style{}.FailureText(y), "not; permitted", "web is reverting from d-1 to the previous release (aa0000000000); no rollback is needed")
}

func TestAnAppIsCalledHealthyOnlyIfNothingNeedsAnExplanation(t *testing.T) {
	type facts struct {
		why starling.Why
		app starling.AppStatus
	}
	healthy := func() *facts {
		return &facts{
			starling.Why{Deployment: "d-2", Traffic: &starling.AppTraffic{Releases: []starling.TrafficSummary{
				{Deployment: "d-2", Requests: 1000, Errors: 10}, {Deployment: "d-1", Requests: 1, Errors: 1, ClosedRoute: 1},
			}}},
			starling.AppStatus{Name: "web", Condition: starling.ConditionHealthy, Release: &starling.DeploymentBrief{ID: "d-2", SHA: shaA}, Regions: []starling.AppRegion{{Machines: 2, Healthy: 2}}},
		}
	}
	f := healthy()
	wantLines(t, HealthySentence(&f.why, &f.app), "web is healthy: 2/2 machines run commit 0123456789ab (d-2).")
	f.why.Traffic, f.app.Release.WatchedUntil = nil, noon
	wantLines(t, HealthySentence(&f.why, &f.app), "web is healthy: 2/2 machines run commit 0123456789ab (d-2), which is watched until 12:00:00.")
	for name, change := range map[string]func(*facts){
		"down":               func(f *facts) { f.app.Condition = starling.ConditionDown },
		"deploying":          func(f *facts) { f.app.Next = &starling.DeploymentBrief{} },
		"reverting":          func(f *facts) { f.app.Reverting = &starling.Reverting{} },
		"not converged":      func(f *facts) { f.app.Census = &starling.AppCensus{} },
		"no release":         func(f *facts) { f.app.Release = nil },
		"another release":    func(f *facts) { f.app.Release.ID = "d-1" },
		"automatic rollback": func(f *facts) { f.app.Release.RollbackReason = "errors" },
		"ailment":            func(f *facts) { f.why.Ailments = []starling.Ailment{{}} },
		"proxy errors":       func(f *facts) { f.app.Regions[0].ProxyErrors = &starling.ProxyErrors{} },
		"absent machine":     func(f *facts) { f.app.Regions[0].Absent = 1 },
		"unhealthy machine":  func(f *facts) { f.app.Regions[0].Healthy = 1 },
		"closed route":       func(f *facts) { f.why.Traffic.Releases[0].ClosedRoute = 1 },
		"over 1 % of errors": func(f *facts) { f.why.Traffic.Releases[0].Errors = 11 },
	} {
		f := healthy()
		change(f)
		if got := HealthySentence(&f.why, &f.app); got != "" {
			t.Errorf("%s: %s", name, got)
		}
	}
}
