package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProgressShowsAFewRemarks(t *testing.T) {
	story, p := NewStory(&starling.Deployment{}, Style{}), &starling.DeploymentProgress{Phase: starling.PhaseRollingOut}
	var lines []Line
	for i := range 100 {
		p.Remarks = []starling.RemarkGroup{{Cause: starling.CauseCheckPending, Machines: i + 1, Region: "eu", Node: "m1", Text: fmt.Sprint("error ", i/2)}}
		lines = append(lines, story.Progress(p)...)
	}
	if len(lines) != maxRemarkLines || lines[1].text != "eu/m1 and 2 more: error 1" {
		t.Errorf("lines: %v", lines)
	}
	if frame := strings.Join(Frame(p, p.At, 80), "\n"); !strings.HasSuffix(frame, "eu/m1 and 99 more: error 49") {
		t.Errorf("frame:\n%s", frame)
	}
}
