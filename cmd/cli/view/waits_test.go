package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStoryNamesABlockingWaitOnceWhileItLasts(t *testing.T) {
	s := NewStory(&starling.Deployment{}, piped)
	var lines []string
	for _, free := range []string{"2 MiB free", "1 MiB free", "", "3 MiB free"} {
		p := &starling.DeploymentProgress{Phase: starling.PhaseQueued}
		if free != "" {
			p.Waits = []starling.Wait{{Kind: starling.WaitWorker, Text: free, Blocked: true}}
		}
		lines = append(lines, texts(s.Progress(p))...)
	}
	if len(lines) != 2 || !strings.HasSuffix(lines[0], "2 MiB free") || !strings.HasSuffix(lines[1], "3 MiB free") {
		t.Errorf("%q", lines)
	}
}

func TestStoryNamesAnyOtherWaitThatLasts(t *testing.T) {
	begin := time.Unix(1_800_000_000, 0)
	d := &starling.Deployment{CreatedAt: begin}
	s := NewStory(d, piped)
	s.Begin(d)
	p := &starling.DeploymentProgress{Phase: starling.PhaseQueued, At: begin, Waits: []starling.Wait{
		{Kind: "of a later release", Text: "something new"}, {Kind: starling.WaitMachines, Text: "1 of 2 staged", Done: 1, Total: 2},
	}}
	if lines := texts(s.Progress(p)); len(lines) > 0 {
		t.Errorf("at once: %q", lines)
	}
	if lines := texts(s.Lasting(p, begin.Add(time.Minute))); len(lines) != 1 || !strings.HasSuffix(lines[0], "something new") {
		t.Errorf("after a minute: %q", lines)
	}
}

func TestEveryScreenShowsAWait(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	waits := []starling.Wait{{Kind: "of a later release", Text: "it is held", Command: "starling go d-1", Blocked: true}}
	d := &starling.Deployment{ID: "d-1", App: "shop", Phase: starling.PhaseStaging, Waits: waits}
	p := &starling.DeploymentProgress{Phase: d.Phase, Waits: waits}
	for _, s := range []Style{piped, {Terminal: true}} {
		for name, text := range map[string]string{
			"status ID":  s.Result(d, now),
			"status APP": s.AppStatus(&starling.AppStatus{Next: &starling.DeploymentBrief{ID: d.ID}, Waits: waits}, nil),
			"status":     Blocked([]*starling.Deployment{d}),
			"overview":   s.Overview(&Overview{Active: []*starling.Deployment{d}}, now),
			"deploy":     strings.Join(texts(NewStory(d, s).Progress(p)), "\n"),
			"frame":      strings.Join(Frame(p, now, 100), "\n"),
		} {
			if !strings.Contains(text, "it is held (`starling go d-1`)") {
				t.Errorf("%s, terminal %v:\n%s", name, s.Terminal, text)
			}
		}
	}
}

func TestStatusShowsWhatAwaitedMachinesReport(t *testing.T) {
	d := &starling.Deployment{Phase: starling.PhaseRollingOut, Waits: []starling.Wait{{Text: "0 of 1 healthy", Detail: "us/m1: the check answers 503"}}}
	if text := piped.Result(d, time.Time{}); !strings.Contains(text, "  waiting: 0 of 1 healthy\n    machine us/m1: the check answers 503\n") {
		t.Error(text)
	}
}

func TestStatusShowsAPauseWithoutALeader(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Phase: starling.PhaseRollingOut, Paused: true}
	if text := piped.Result(d, time.Time{}); !strings.Contains(text, "starling resume d-1") {
		t.Error(text)
	}
}
