package cli

import (
	"io"
	"os"
	"strings"
	"testing"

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
