package cli

import (
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// printedBy returns what write prints to a terminal and to a pipe.
func printedBy(t *testing.T, write func(io.Writer) error) (shown, piped string) {
	t.Helper()
	t.Setenv("NO_COLOR", "1")
	person, program := testenv.Terminal(t)
	var pipe strings.Builder
	for _, w := range []io.Writer{program, &pipe} {
		if err := write(w); err != nil {
			t.Fatal(err)
		}
	}
	if err := program.Close(); err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(person) // a terminal ends with EIO
	return string(text), pipe.String()
}

func TestMessageOfAnUnhealthyAppOnTheWantedRelease(t *testing.T) {
	census := &starling.AppCensus{Problems: []string{"r1: 1 machine unhealthy"}}
	census.Total, census.Wanted = 1, 1
	app := starling.AppStatus{Name: "web", Condition: starling.ConditionHealthy, Census: census}
	wantParts(t, forPeople.divergenceText(&starling.AppStatusList{Apps: []starling.AppStatus{app}, Unheard: []string{"r2"}}),
		"Needs attention:\n  web: 1 of 1 on the wanted release, but:\n    r1: 1 machine unhealthy\n",
		"Regions that have not reported: r2", "after an election or restore")
	wantParts(t, forPeople.censusCaveat(app), " (needs attention)")
	census.Total, census.Other = 3, 2
	wantParts(t, forPeople.censusCaveat(app), " (2 not on the wanted release)")
	wantParts(t, forScripts.censusCaveat(app), " (not converged: 2 other, 0 unknown)")
}

func TestMessageOfACrashAgreesWithTheCounts(t *testing.T) {
	for want, d := range map[string]*starling.Deployment{
		"0 failed to start\n":               {Reason: "1 of 1 machine crashed or failed, more than the 0% allowed"},
		"0 failed when the rollout ended\n": {RevertedBy: "d-2"},
		"0 failed\n":                        {},
	} {
		d.Machines.Target = 1
		shown, piped := printedBy(t, func(w io.Writer) error { return printSummary(w, d, false) })
		wantParts(t, strings.ReplaceAll(shown, "\r", ""), want)
		wantParts(t, piped, "0 failed\n")
	}
}

func TestMessageOfAPauseSaysHowToResume(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Paused: true, Hold: &starling.Hold{Index: 7}}
	shown, _ := printedBy(t, func(w io.Writer) error { return printActed(w, d, false) })
	wantParts(t, shown, "held until you run `starling resume d-1`")
}

func TestMessageOfANodeFitsATerminal(t *testing.T) {
	reason := strings.Repeat("the process has exited; ", 20) + "no database"
	d := &starling.NodeDetail{Reports: []starling.MachineReport{{App: "web", Reason: reason}}}
	d.Name, d.Problem, d.Running = "m1", reason, map[string]starling.Digest{}
	for i := range 30 {
		d.Running["app"+strconv.Itoa(i)] = starling.DigestOf(nil)
	}
	shown, piped := printedBy(t, func(w io.Writer) error {
		cmd := &cobra.Command{}
		cmd.SetContext(t.Context())
		cmd.SetOut(w)
		return showNode(cmd, &apiFlags{}, d)
	})
	for line := range strings.Lines(shown) {
		if len(line) > 100 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	wantParts(t, strings.Join(strings.Fields(shown), " "), "30 apps", reason)
	wantParts(t, piped, "app29@", reason)
}

func TestMessageOfAFailureIndentsTheAppsOutput(t *testing.T) {
	y := &starling.Why{Phase: starling.PhaseFailed, Reason: "its last output:\nNameError"}
	shown, piped := printedBy(t, func(w io.Writer) error { return printWhy(w, y) })
	wantParts(t, shown, "\n    NameError")
	wantParts(t, piped, y.Reason)
}

func TestMessageOfASkippedPushHasNoEmptyTables(t *testing.T) {
	y := &starling.Why{Deployment: "d-1", App: "web", Phase: starling.PhaseCancelled, Fence: &starling.Fence{Index: 67}}
	y.Regions = make([]starling.RegionWhy, 1)
	shown, piped := printedBy(t, func(w io.Writer) error { return printWhy(w, y) })
	if strings.TrimSpace(shown) != "d-1 of web is cancelled" {
		t.Errorf("on a terminal: %q", shown)
	}
	wantParts(t, piped, "took:", "fenced at log index 67", "FROM", "REGION")
}
