package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStoryNamesAnObstacleOnceWhileItLasts(t *testing.T) {
	s := NewStory(&starling.Deployment{}, piped)
	var lines []string
	for _, obstacle := range []string{"2 MiB free", "1 MiB free", "", "3 MiB free"} {
		lines = append(lines, texts(s.Progress(&starling.DeploymentProgress{Phase: starling.PhaseQueued, Obstacle: obstacle}))...)
	}
	if len(lines) != 2 || !strings.HasSuffix(lines[0], "2 MiB free") || !strings.HasSuffix(lines[1], "3 MiB free") {
		t.Errorf("%q", lines)
	}
}
