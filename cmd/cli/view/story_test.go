package view

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/starlingdeploy/starling/pkg/starling"
)

var storyBegan = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func storyDeployment() *starling.Deployment {
	return &starling.Deployment{
		ID: "d-1", App: "web", SHA: strings.Repeat("ab", 20), Actor: "token:ann", Phase: starling.PhaseQueued,
		CreatedAt: storyBegan, Deadline: storyBegan.Add(30 * time.Minute), PhaseAt: storyBegan,
	}
}

func happened(after time.Duration, kind string, phase starling.Phase, detail string) *starling.Event {
	return &starling.Event{At: storyBegan.Add(after), Type: kind, Phase: phase, Detail: detail, Actor: "token:bob", Deployment: "d-1"}
}

// Whatever tells a fact first, and however often it is told, it is one line.
func TestAStoryTellsEachFactOnce(t *testing.T) {
	d := storyDeployment()
	s := NewStory(d, piped)
	var got []string
	add := func(lines []Line) { got = append(got, texts(lines)...) }
	add(s.Begin(d))
	add(s.Event(happened(0, "deployment.queued", starling.PhaseQueued, "")))
	add(s.Event(happened(time.Second, "deployment.phase", starling.PhaseBuilding, "")))
	add(s.Chunk(starling.LogChunk{Section: "build.1", Data: []byte("one\ntw")}))
	add(s.Chunk(starling.LogChunk{Section: "build.1", Data: []byte("o\x1b[2J\nlast")}))
	add(s.Event(happened(9*time.Second, "deployment.phase", starling.PhaseReplicating, "")))
	p := &starling.DeploymentProgress{Deployment: "d-1", Phase: starling.PhaseReplicating, PhaseAt: storyBegan.Add(9 * time.Second), At: storyBegan.Add(12 * time.Second),
		Regions: []starling.RegionProgress{{Placing: starling.Placing{Name: "us", Placed: true, ChunksDone: 9, ChunksTotal: 9}}, {Placing: starling.Placing{Name: "eu", ChunksDone: 1, ChunksTotal: 9}}}}
	add(s.Progress(p))
	add(s.Event(happened(12*time.Second, "deployment.placed", starling.PhaseReplicating, "us")))
	p.At, p.LeftMS = storyBegan.Add(20*time.Second), 93_000
	add(s.Progress(p))
	add(s.Progress(p))
	p.At, p.EndsAt = p.At.Add(storyStandEvery), p.At.Add(storyStandEvery+4*time.Minute)
	add(s.Progress(p))
	p.At = storyBegan.Add(20 * time.Second)
	p.Machines.Samples = []starling.FailureSample{{Node: "m1", Region: "eu", Reason: "disk\nfull"}}
	add(s.Progress(p))
	add(s.Progress(p))
	add(s.Event(happened(21*time.Second, "deployment.paused", starling.PhaseReplicating, "")))
	d.Phase, d.PhaseAt, d.EndedAt, d.Reason = starling.PhaseFailed, storyBegan.Add(time.Minute), storyBegan.Add(time.Minute), "too many\nfailed"
	d.Regions, d.Machines = []starling.Placing{{Name: "us", Placed: true}}, p.Machines
	add(s.LogLines(true))
	add(s.Record(d))
	add(s.Event(happened(time.Minute, "deployment.phase", starling.PhaseFailed, "again")))
	want := []string{
		"   +0.0s  queued       d-1: abababababab of app web, by token:ann, timeout 30m0s",
		"   +1.0s  building",
		"          | one",
		"          | two[2J",
		"   +9.0s  replicating",
		"  +12.0s  placed       us",
		"  +20.0s  …            1 of 2 regions hold it, 10 of 18 chunks; about 1m35s left in this phase",
		"  +30.0s  …            1 of 2 regions hold it, 10 of 18 chunks; about 4m to go",
		"  +20.0s  failed       eu/m1: disk; full",
		"  +21.0s  paused       by token:bob",
		"          | last",
		"  +60.0s  failed       too many; failed",
	}
	if strings.ReplaceAll(strings.Join(got, "\n"), ShortSHA(d.SHA), "abababababab") != strings.Join(want, "\n") {
		t.Errorf("the story is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// After a gap the record tells how it stands, and events that it has told of are no news.
func TestAStoryGoesOnAfterAGap(t *testing.T) {
	d := storyDeployment()
	s := NewStory(d, piped)
	s.Begin(d)
	d.Phase, d.PhaseAt = starling.PhaseStaging, storyBegan.Add(time.Minute)
	d.Regions = []starling.Placing{{Name: "us", Placed: true}}
	got := s.Record(d)
	got = append(got, s.Event(happened(30*time.Second, "deployment.phase", starling.PhaseReplicating, ""))...)
	got = append(got, s.Event(happened(time.Minute, "deployment.phase", starling.PhaseStaging, ""))...)
	got = append(got, s.Event(happened(2*time.Minute, "deployment.phase", starling.PhaseRollingOut, ""))...)
	want := []string{"  +60.0s  placed       us", "  +60.0s  staging", " +120.0s  rolling_out"}
	if !slices.Equal(texts(got), want) {
		t.Errorf("%q, want %q", texts(got), want)
	}
}

// The frame fits, whatever is in it, and shows the budget, regions and waves.
func TestFrameFitsTheTerminal(t *testing.T) {
	p := &starling.DeploymentProgress{
		Deployment: "d-0123456789abcdef", App: strings.Repeat("long", 15), Phase: starling.PhaseRollingOut, Wave: 1, Waves: 3, Step: "wave 2 of 3 in eu", Paused: true,
		CreatedAt: storyBegan, Deadline: storyBegan.Add(30 * time.Minute), PhaseAt: storyBegan, At: storyBegan, LeftMS: 95_000,
		Machines: starling.Counts{Target: 100_000, Staged: 100_000, Healthy: 12_345, Failed: 678},
	}
	for i := range 20 {
		r := starling.RegionProgress{Placing: starling.Placing{Name: fmt.Sprintf("a-region-with-a-long-name-%d", i), ChunksDone: i, ChunksTotal: 20}, Heard: i%3 != 0, Target: 10_000, Staged: 10_000, Healthy: 500 * i, Failed: i % 2}
		if i%5 == 4 {
			r.SilentMS = 75_000
		}
		p.Regions = append(p.Regions, r)
	}
	for _, columns := range []int{40, 79, 200} {
		for _, phase := range []starling.Phase{starling.PhaseBuilding, starling.PhaseStaging, starling.PhaseRollingOut, starling.PhaseFailed} {
			p.Phase = phase
			all := Frame(p, storyBegan.Add(10*time.Minute), columns)
			for _, l := range all {
				if n := utf8.RuneCountInString(l); n > columns {
					t.Errorf("%d columns, want %d at most: %s", n, columns, l)
				}
			}
			if len(all) > frameMaxRegions+5 {
				t.Errorf("%d lines", len(all))
			}
		}
	}
	p.Phase, p.Regions, p.Paused, p.App = starling.PhaseRollingOut, p.Regions[7:9], false, "web"
	p.EndsAt = storyBegan.Add(10*time.Minute + 95*time.Second)
	got := strings.Join(Frame(p, storyBegan.Add(10*time.Minute), 79), "\n")
	want := `d-0123456789abcdef  web  rolling out: wave 2 of 3 in eu
budget         [========>                   ] 10m0s of 30m, about 1m35s to go
a-region-with… caches [=>      ] machines [====>          ] 3500/10000 1 failed
a-region-with… caches [==>     ] machines [=====>         ] 4000/10000
hold it        [=======================] 100000/100000
healthy        [=>                     ] 12345/100000 678 failed`
	if got != want {
		t.Errorf("the frame is\n%s\nwant\n%s", got, want)
	}
}

func TestStoryNamesAnAilingMachineOnce(t *testing.T) {
	s := NewStory(&starling.Deployment{}, piped)
	p := &starling.DeploymentProgress{Phase: starling.PhaseStaging, Ailments: []starling.Ailment{
		{Samples: []starling.FailureSample{{Region: "r1", Node: "m1", Reason: "disk is full"}}},
	}}
	if got := texts(append(s.Progress(p), s.Progress(p)...)); len(got) != 1 || !strings.Contains(got[0], "r1/m1: disk is full") {
		t.Errorf("%q", got)
	}
}

func wantStory(t *testing.T, lines []Line, want ...string) {
	t.Helper()
	var got strings.Builder
	for _, text := range texts(lines) {
		got.WriteString(strings.TrimSpace(text) + "\n")
	}
	wantRows(t, got.String(), want...)
}

func TestLinesShortenOnlyAProgramsOutput(t *testing.T) {
	long, narrow := strings.Repeat("x", 40), Style{Columns: 20, Colour: true}
	wantText(t, narrow.Line(Line{isLog: true, text: long}), starling.Clip("          | "+long, 40))
	wantText(t, narrow.Line(Line{isLog: true, text: "starling: " + long}), "          | starling: "+long)
	wantText(t, narrow.Line(WarningLine("a\n"+long)), "warning: a; "+long)
	wantText(t, narrow.Line(Line{what: "…", text: long}), "   +0.0s  …            "+long)
	wantText(t, narrow.Line(Line{what: "awaiting_approval", text: "x"}), "   +0.0s  \x1b[33mawaiting_approval\x1b[0m x")
}

func TestAStoryBeginsWithTheVersionAndHowProcessesSwitch(t *testing.T) {
	d := storyDeployment()
	d.SHA, d.Spec.Deploy.Processes = "", map[string]starling.Process{
		"api": {Run: []string{"api"}, Port: 80, Alone: true}, "jobs": {Run: []string{"jobs"}},
	}
	queued := func(what string) string {
		return "+0.0s|queued|d-1: " + what + " of app web, by token:ann, timeout 30m0s"
	}
	plans := d.Spec.Deploy.SwitchPlans()
	api, jobs := "+0.0s|switch|"+switchText(plans[0]), "+0.0s|switch|"+switchText(plans[1])
	if lines := NewStory(d, piped).Begin(d); len(lines) != 1 {
		t.Errorf("without a version nothing switches, but got %q", texts(lines))
	}
	d.Artifact = digestA
	wantStory(t, NewStory(d, piped).Begin(d), queued("aa0000000000"), api, jobs)
	wantStory(t, NewStory(d, terminal).Begin(d), queued("aa0000000000"), api, "+0.0s|switch|process jobs: the previous release stops first")
	d.Spec.Deploy.Processes = map[string]starling.Process{"jobs": {Run: []string{"jobs"}, ListenFDs: true}}
	wantStory(t, NewStory(d, terminal).Begin(d), queued("aa0000000000"),
		"+0.0s|switch|process jobs: sockets, releases overlap (listen_fds = true); new connections are served")
	d.Ref, d.BuildOnly = "main", &starling.BuildOnly{}
	s := NewStory(d, piped)
	wantStory(t, s.Begin(d), queued("main"))
	wantStory(t, s.Record(d))
	wantText(t, string(s.Phase()), "queued")
}

func TestAStoryDatesTheEndByTheRecord(t *testing.T) {
	d := storyDeployment()
	d.Phase, d.PhaseAt, d.EndedAt, d.Reason = starling.PhaseFailed, storyBegan.Add(time.Second), storyBegan.Add(2060*time.Millisecond), "a\nb\nc"
	d.Regions, d.Machines.Samples = []starling.Placing{{Name: "eu", Placed: true}, {Name: "us"}}, []starling.FailureSample{sample("m1", "x"), sample("m1", "y"), sample("m2", "x")}
	s := NewStory(d, terminal)
	wantStory(t, s.Record(d), "+1.0s|placed|eu", "+2.1s|failed|eu/m1: x", "+2.1s|failed|eu/m1: y", "+2.1s|failed|eu/m2: x", "+2.1s|failed|a: c")
	wantStory(t, s.Record(d))
	wantStory(t, s.Event(happened(2060*time.Millisecond, starling.EventDeploymentPhase, starling.PhaseRollingOut, "")))
	wantStory(t, s.Progress(&starling.DeploymentProgress{
		Phase: starling.PhaseFailed, At: storyBegan.Add(time.Hour), Regions: []starling.RegionProgress{{Placing: starling.Placing{Name: "us", Placed: true}}},
		Ailments: []starling.Ailment{{Samples: []starling.FailureSample{sample("m3", "z")}}},
	}))
}

func TestAStoryTellsEventsOfBuildsAndOthers(t *testing.T) {
	s := NewStory(storyDeployment(), terminal)
	wantStory(t, s.Event(happened(0, starling.EventBuildQueued, starling.PhaseQueued, "")))
	wantStory(t, s.Event(happened(time.Second, starling.EventBuildPhase, starling.PhaseBuilding, "on w1")), "+1.0s|building|on w1")
	wantStory(t, s.Event(happened(2*time.Second, starling.EventBuildPhase, starling.PhaseBuilding, "")))
	wantStory(t, s.Event(happened(-time.Second, starling.EventBuildPlaced, "", "eu")), "+0.0s|placed|eu")
	wantStory(t, s.Event(happened(0, starling.EventDeploymentWave, "", "2 of 3")), "+0.0s|wave|2 of 3")
	wantStory(t, s.Progress(&starling.DeploymentProgress{Phase: starling.PhaseBuilding, At: storyBegan.Add(time.Minute), Ailments: []starling.Ailment{{Samples: []starling.FailureSample{sample("m1", "x")}}}}),
		"+60.0s|unhealthy|eu/m1: x")
}

func TestAStorySaysHowFarAPhaseIsEveryTenSeconds(t *testing.T) {
	s := NewStory(storyDeployment(), piped)
	s.Event(happened(time.Second, starling.EventDeploymentPhase, starling.PhaseStaging, ""))
	progress := func(phase starling.Phase, ms time.Duration) []Line {
		return s.Progress(&starling.DeploymentProgress{Phase: phase, At: storyBegan.Add(ms * time.Millisecond)})
	}
	wantStory(t, progress(starling.PhaseStaging, 10_999))
	wantStory(t, progress(starling.PhaseStaging, 11_000), "+11.0s|…|0 of 0 machines hold it")
	wantStory(t, progress(starling.PhaseStaging, 20_999))
	wantStory(t, progress(starling.PhaseRollingOut, 60_000))
}

func TestAStoryLearnsOfAPlacedRegionFromProgress(t *testing.T) {
	p := &starling.DeploymentProgress{Phase: starling.PhaseReplicating, At: storyBegan, Regions: []starling.RegionProgress{
		{Placing: starling.Placing{Name: "eu", Placed: true}}, {Placing: starling.Placing{Name: "us"}},
	}}
	wantStory(t, NewStory(storyDeployment(), piped).Progress(p), "+0.0s|placed|eu")
}

func TestAStoryTellsFiveRemarksForEachCauseAndWave(t *testing.T) {
	s := NewStory(storyDeployment(), piped)
	remark := func(wave int, cause starling.Cause, text string) []Line {
		return s.Progress(&starling.DeploymentProgress{Wave: wave, Remarks: []starling.RemarkGroup{{Cause: cause, Region: "eu", Node: "m1", Text: text}}})
	}
	for text := range strings.FieldsSeq("a b c d e") {
		wantStory(t, remark(0, starling.CauseStarting, text), "+0.0s|waiting|eu/m1: "+text)
		wantStory(t, remark(0, starling.CauseStarting, text))
	}
	wantStory(t, remark(0, starling.CauseStarting, "f"))
	wantStory(t, remark(1, starling.CauseStarting, "a"), "+0.0s|waiting|eu/m1: a")
	wantStory(t, remark(0, starling.CauseRecovering, "a"), "+0.0s|waiting|eu/m1: a")
}

func TestStandingCountsWhatMattersInEachPhase(t *testing.T) {
	p := &starling.DeploymentProgress{Regions: []starling.RegionProgress{{Placing: starling.Placing{ChunksDone: -1, ChunksTotal: -1}}}}
	for _, c := range []struct {
		phase        starling.Phase
		quiet, added string
	}{
		{starling.PhaseBuilding, "", ""},
		{starling.PhaseReplicating, "0 of 1 regions hold it, 0 of 0 chunks", ", 3 failed, 1 broken and left behind; paused"},
		{starling.PhaseStaging, "5 of 6 machines hold it", ", 3 failed, 1 absent, 1 broken and left behind; paused"},
		{starling.PhaseRollingOut, "wave 1 of 1: 4 of 6 machines healthy", ", stopped on 0 of 1 others, 3 failed, 1 absent, 1 broken and left behind; paused"},
	} {
		p.Phase, p.Paused, p.Machines = c.phase, false, starling.Counts{Target: 6, Staged: 5, Healthy: 4}
		wantText(t, standing(p, false), c.quiet)
		p.Paused, p.Machines.Failed, p.Machines.Absent, p.Machines.Broken, p.Machines.Leaving = true, 2, 1, 1, starling.Leaving{Target: 1, Failed: 1}
		wantText(t, standing(p, false), c.quiet+c.added)
	}
	p = &starling.DeploymentProgress{Phase: starling.PhaseRollingOut, Wave: 1, Waves: 3, Machines: starling.Counts{Failed: 1}}
	wantText(t, standing(p, false), "wave 2 of 3: 0 of 0 machines healthy, 1 failed")
	p.Step = "wave 1 of 2 in us"
	wantText(t, standing(p, false), "wave 1 of 2 in us: 0 of 0 machines healthy, 1 failed")
}
