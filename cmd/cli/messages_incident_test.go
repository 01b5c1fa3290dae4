package cli

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// outputOf returns a command's standard output on a terminal and in a pipe.
func outputOf(t *testing.T, args ...string) (shown, piped string) {
	t.Helper()
	return printedBy(t, func(w io.Writer) error {
		Run(t.Context(), args, os.Getenv, Stdio{strings.NewReader(""), w, io.Discard})
		return nil
	})
}

// wantOnlyPiped checks that released texts stay in pipes, and are gone from terminals.
func wantOnlyPiped(t *testing.T, shown, piped string, parts ...string) {
	t.Helper()
	wantParts(t, piped, parts...)
	for _, part := range parts {
		if strings.Contains(shown, part) {
			t.Errorf("a terminal shows %q:\n%s", part, shown)
		}
	}
}

func TestMessageOfAFailedMigrationReportsNoOutage(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{
		ID: "d-1", Phase: starling.PhaseFailed, Machines: starling.Counts{Target: 3},
		Fence: &starling.Fence{Index: 324, Lease: 314}, RevertedTo: starling.DigestOf(nil),
		Hooks: []starling.HookRun{{Scope: starling.HookDeployment, State: starling.HookFailed}},
	}, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "machines: none switched", "starling logs d-1")
	wantOnlyPiped(t, shown, piped, "log index", "lease 314", "0 of 3 healthy", "previous release: ")
}

func TestMessageOfAQueuedDeploymentCountsNoMachines(t *testing.T) {
	serveEndpoints(t, &starling.Deployment{ID: "d-1", Phase: starling.PhaseQueued}, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "d-1 is queued")
	wantOnlyPiped(t, shown, piped, "queued in", "0 of 0")
}

func TestMessageOfAFailedStartShowsItsOutputOnce(t *testing.T) {
	const cause = "exit status 3; its last output:\nNameError"
	y := &starling.Why{Phase: starling.PhaseFailed, Reason: "1 of 3 machines failed: main/h3: " + cause}
	y.Bytes.Artifact, y.Machines.Target, y.Machines.Staged = 1, 3, 3
	y.Machines.Samples = []starling.FailureSample{{Node: "h3", Reason: cause}, {Node: "h2", Reason: cause}}
	shown, piped := printedBy(t, func(w io.Writer) error { return printWhy(w, y) })
	if n := strings.Count(shown, "NameError"); n != 1 {
		t.Errorf("the error appears %d times:\n%s", n, shown)
	}
	wantParts(t, shown, "h2")
	wantOnlyPiped(t, shown, piped, "is failed", "FROM", "REGION")

	y.Machines.Staged = 1 // the transfer may be the cause
	shown, _ = printedBy(t, func(w io.Writer) error { return printWhy(w, y) })
	wantParts(t, shown, "FROM")
}

func TestMessageOfAPushInTheHistory(t *testing.T) {
	var e starling.HistoryEntry
	e.From, e.Reason = &starling.Origin{}, "its last output:\nNameError"
	shown, piped := printedBy(t, func(w io.Writer) error { return printHistory(w, []starling.HistoryEntry{e}) })
	wantOnlyPiped(t, shown, piped, "from -", "\nNameError")
}

func TestMessageInTheSummaryKeepsLinesAndCauses(t *testing.T) {
	crash := section{heading: "Unhealthy", items: []summaryItem{{text: strings.Repeat("traceback ", 50) + "RuntimeError"}}}
	text := screenSize{minSummaryRows, 80}.render([]section{crash, {heading: "Object store\n  The backup is healthy."}}, "", false)
	wantParts(t, text, "RuntimeError\n", "store\n  The backup")
}

func TestMessageOfAnAppThatAwaitsARepair(t *testing.T) {
	region := starling.RegionCensus{Others: []starling.MachineGroup{{Reason: starling.CensusBroken}}}
	s := &starling.AppStatus{Condition: starling.ConditionUpdating, Census: &starling.AppCensus{Regions: []starling.RegionCensus{region}}}
	shown, piped := printedBy(t, func(w io.Writer) error {
		cmd := &cobra.Command{}
		cmd.SetOut(w)
		_, err := io.WriteString(w, conditionWord(cmd, s))
		return err
	})
	wantOnlyPiped(t, shown, piped, "updating")
}

func TestMessageOfChangedCredentialsNamesNoOtherRepository(t *testing.T) {
	warning := func(before, after string) string {
		change := starling.FieldChange{Field: "source.git", Old: `"https://` + before + `"`, New: `"https://` + after + `"`}
		return strings.Join(sourceWarnings("api", []starling.FieldChange{change}), "")
	}
	if text := warning("git.example/a", "***@git.example/a"); text != "" {
		t.Errorf("after adding credentials: %s", text)
	}
	wantParts(t, warning("***@git.example/a", "git.example/a"), "no longer has credentials")
	wantParts(t, warning("***@git.example/a", "***@git.example/b"), "another repository")
}

func TestMessageOfARolloutThatAwaitsAHealthCheck(t *testing.T) {
	y := &starling.Why{App: "api", Phase: starling.PhaseRollingOut, Machines: starling.Counts{Target: 3, Staged: 3, Due: 1}}
	y.Bytes.Artifact, y.Answer = 1, []string{"Waiting for h1. Slowest to fetch: h1 (1.5s, bound by preparing). Failed: h2."}
	shown, piped := printedBy(t, func(w io.Writer) error { return printWhy(w, y) })
	wantParts(t, shown, "starling logs api", "Waiting for h1. Failed: h2.")
	wantOnlyPiped(t, shown, piped, "FROM", "Slowest")
}

func TestMessageAsksForNoAttentionToAnOrdinaryRollout(t *testing.T) {
	for reason, want := range map[starling.CensusReason]int{starling.CensusWaiting: 0, starling.CensusBroken: 1} {
		regions := []starling.RegionCensus{{Others: []starling.MachineGroup{{Reason: reason}}}}
		s := starling.AppStatus{
			Condition: starling.ConditionUpdating, Next: &starling.DeploymentBrief{Phase: starling.PhaseRollingOut},
			Census: &starling.AppCensus{Regions: regions, Problems: []string{string(reason)}},
		}
		if got := divergenceSection(&starling.AppStatusList{Apps: []starling.AppStatus{s}}); len(got.items) != want {
			t.Errorf("%s: %+v", reason, got)
		}
	}
}

func TestMessageOnOneLineKeepsTheError(t *testing.T) {
	for output, want := range map[string]string{
		"Traceback:\n  File x\nNameError: y\n[INFO] Shutting down":                 "NameError: y",
		"  throw new Error('x')\nError: queue gone\n    at Timeout\n\nNode.js v20": "Error: queue gone",
		"starting\nno database\n": "no database",
	} {
		if got := headline("process web: exit status 1" + outputLabel + "\n" + output); got != "process web: exit status 1: "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHistoryShowsTheNumberThatRollbackTakes(t *testing.T) {
	all := []starling.HistoryEntry{{Phase: starling.PhaseFailed, Release: 8}, {Phase: starling.PhaseSucceeded, Release: 7}}
	shown, piped := printedBy(t, func(w io.Writer) error { return printHistory(w, all) })
	if !strings.Contains(shown, "release 7") || strings.Contains(shown, "release 8") || strings.Contains(piped, "release") {
		t.Errorf("on a terminal:\n%s\nin a pipe:\n%s", shown, piped)
	}
}

func TestMessageOfLowTrafficAllowsForFailedRequests(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Phase: starling.PhaseSucceeded}
	d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, Traffic: &starling.TrafficAnalysis{}}
	d.Verdicts = []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictSkipped, Reason: "too little traffic: 17 of 619 requests failed"}}
	serveEndpoints(t, d, 0)
	shown, piped := outputOf(t, "status", "d-1")
	wantParts(t, shown, "more if some fail", "traffic.patience")
	if strings.Contains(piped, "traffic.patience") {
		t.Errorf("a pipe has the hint:\n%s", piped)
	}
}
