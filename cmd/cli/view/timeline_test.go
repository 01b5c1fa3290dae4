package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTimelineBars(t *testing.T) {
	created := time.Unix(1_700_000_000, 0)
	d := &starling.Deployment{
		ID: "d-1", App: "web", Home: "eu", Phase: starling.PhaseSucceeded, Attempt: 1,
		Generation: starling.Generation{Epoch: 1, Sequence: 1},
		CreatedAt:  created, PhaseAt: created.Add(60 * time.Second), EndedAt: created.Add(60 * time.Second),
		Regions: []starling.Placing{{Name: "eu", Placed: true}, {Name: "us", Placed: true}},
		Timings: starling.Timings{QueuedMS: 1000, BuildMS: 29_000, ReplicateMS: 10_000, StageMS: 5000, RolloutMS: 15_000, TotalMS: 60_000},
		Times: []starling.RegionTimes{
			{Region: "eu", UploadMS: 10_000, PlacedMS: 31_000, FetchMS: 30_500, StagedMS: 33_000, AllStagedMS: 35_000},
			{Region: "us", FirstByteMS: 12_000, PlacedMS: 40_000, FetchMS: 31_000, StagedMS: 43_000, AllStagedMS: 45_000, EarlyBytes: 60_000_000},
		},
		Bytes: starling.Bytes{Artifact: 100_000_000, WAN: 100_000_000},
	}
	got := Timeline(d, created.Add(time.Hour))
	want := strings.Join([]string{
		"  build         | =============================                              | 1s - 30s",
		"  upload        |          ====================                              | 10s - 30s",
		"  eu: stage     |                              =====                         | 30.5s - 35s",
		"  us: replicate |            ============================                    | 12s - 40s",
		"  us: stage     |                               ==============               | 31s - 45s",
		"  roll out      |                                             ===============| 45s - 1m0s",
		"  between regions before the manifest was known: " + HumanBytes(60_000_000) + " of " + HumanBytes(100_000_000) + " (60 %)",
		"  transfers took 35s; the longest upload, replication and staging would take 1m2s in sequence",
		"",
	}, "\n")
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}

	d = &starling.Deployment{Home: "eu", Phase: starling.PhaseBuilding, Attempt: 1, CreatedAt: created, PhaseAt: created.Add(time.Second),
		Times: []starling.RegionTimes{{Region: "eu", UploadMS: 4000}}}
	got = Timeline(d, created.Add(8*time.Second))
	if n := strings.Count(got, ">|"); n != 2 {
		t.Errorf("%d bars are open, want those of build and upload:\n%s", n, got)
	}
	if got = Timeline(&starling.Deployment{Phase: starling.PhaseQueued, CreatedAt: created}, created); !strings.Contains(got, "nothing") {
		t.Errorf("before anything moved: %q", got)
	}
}

func TestSummaryTellsTheOverhead(t *testing.T) {
	d := &starling.Deployment{
		Phase: starling.PhaseSucceeded, Attempt: 1, Timings: starling.Timings{BuildMS: 4400, RolloutMS: 2300, TotalMS: 6700},
		AppTime: starling.AppTime{CommandMS: 4000, Windows: starling.Windows{WindowsMS: 2000, Healthy: 8}},
	}
	if got := piped.Result(d, time.Time{}); !strings.Contains(got, "  overhead: 700ms, excluding build command 4s, health windows 2s\n") {
		t.Errorf("%q", got)
	}
}

func TestTheWaitForAnApprovalIsAPhaseOfItsOwn(t *testing.T) {
	created := time.Unix(1_700_000_000, 0)
	for _, phase := range []starling.Phase{starling.PhaseRollingOut, starling.PhaseCancelled} {
		d := &starling.Deployment{Phase: phase, CreatedAt: created, PhaseAt: created.Add(18 * time.Minute), Timings: starling.Timings{BuildMS: 50_000, StageMS: 10_000}}
		d.Spec.Deploy.Strategy.Approval = true
		if got := stagesOf(d.Took()); !strings.Contains(got, "stage 10s, approval 17m0s, roll-out 0s") {
			t.Errorf("%s: %s", phase, got)
		}
		if got := spansOf(d, 19*60_000)[0]; got != (span{name: "approval", from: 60_000, to: 18 * 60_000}) {
			t.Errorf("%s: %+v", phase, got)
		}
	}
}

func TestTimelineGivesEverySpanAVisibleBar(t *testing.T) {
	row := func(name string, from int, bar, times string) string {
		return fmt.Sprintf("  %s |%-60s| %s", name, strings.Repeat(" ", from)+bar, times)
	}
	d := &starling.Deployment{
		Phase: starling.PhaseAwaitingApproval, CreatedAt: noon, Timings: starling.Timings{QueuedMS: 1000, BuildMS: 2000, ReplicateMS: 3000, StageMS: 4000},
	}
	wantLines(t, Timeline(d, noon.Add(time.Minute)), row("approval", 10, strings.Repeat("=", 49)+">", "10s - 1m0s"))
	wantLines(t, Timeline(d, noon.Add(-time.Minute)), row("approval", 59, ">", "10s - 10s"))
	d.Timings = starling.Timings{}
	wantLines(t, Timeline(d, noon), row("approval", 0, ">", "0s - 0s"))

	d = &starling.Deployment{
		Phase: starling.PhaseFailed, Timings: starling.Timings{TotalMS: 60_000}, Regions: []starling.Placing{{Name: "eu"}},
		Times: []starling.RegionTimes{{Region: "eu", FetchMS: 58_000}},
	}
	wantLines(t, Timeline(d, noon), row("eu: stage", 58, "==", "58s - 1m0s"))
	d.Times[0].AllStagedMS = 59_000
	wantLines(t, Timeline(d, noon), row("eu: stage", 58, "=", "58s - 59s"))
	d.Times[0].FetchMS, d.Times[0].AllStagedMS = 61_000, 0
	wantLines(t, Timeline(d, noon), row("eu: stage", 59, "=", "1m1s - 1m1s"))
}

func TestTimelineComparesTransfersOfTwoKindsAtLeast(t *testing.T) {
	overlap := func(early, wan int64, spans ...span) string {
		var b strings.Builder
		overlapText(&b, &starling.Deployment{Times: []starling.RegionTimes{{EarlyBytes: early}, {EarlyBytes: early}}, Bytes: starling.Bytes{WAN: wan}}, spans)
		return b.String()
	}
	long, short := span{transfer: "stage", from: 4, to: 9}, span{transfer: "stage", from: 5, to: 6}
	wantText(t, overlap(0, 1, long, short)+overlap(1, 0), "")
	wantLines(t, overlap(1, 1, long, short, span{transfer: "upload", from: 2, to: 6}),
		"  between regions before the manifest was known: 2 B of 1 B (100 %)",
		"  transfers took 7ms; the longest upload, replication and staging would take 9ms in sequence")
}

func TestOverheadExcludesTheWaitForAnApproval(t *testing.T) {
	d := &starling.Deployment{
		Phase: starling.PhaseSucceeded, Approval: &starling.Approval{}, Timings: starling.Timings{RolloutMS: 5, TotalMS: 6},
		AppTime: starling.AppTime{Windows: starling.Windows{WindowsMS: 2, Healthy: 1}},
	}
	wantLines(t, overheadLine(d), "  overhead: 3ms, excluding build command 0s, health windows 2ms, approval 1ms")
}
