package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// outputLabel separates a machine's reason from the output of the app.
const outputLabel = "; its last output:"

// slowestRE matches the part of a server's answer that no longer matters once all machines have the files.
var slowestRE = regexp.MustCompile(` Slowest to fetch: .*?\.( |$)`)

// concernsRelease reports whether an explanation is about how a release runs, rather than about its transfer.
func concernsRelease(y *starling.Why) bool {
	n := &y.Machines
	switch y.Phase {
	case starling.PhaseRollingOut, starling.PhaseFailed:
		unplaced := slices.ContainsFunc(y.Regions, func(r starling.RegionWhy) bool { return r.ChunksDone < r.ChunksTotal && !r.Placed })
		return !unplaced && len(n.Distrusted) == 0 && n.Target > 0 && n.Staged+n.Failed >= n.Target
	default:
		return y.Phase == starling.PhaseSucceeded && len(y.Ailments) > 0
	}
}

// startingAdvice is for machines that have the release's files, but are not healthy yet.
func startingAdvice(y *starling.Why) string {
	if n := &y.Machines; y.Phase != starling.PhaseRollingOut || n.Healthy+n.Failed >= n.Due {
		return ""
	}
	return "  A failing health check is reported at its deadline. To see the app's output now: starling logs " + y.App + "\n"
}

// reasonWithoutSample leaves out the shortened output that failedMachinesText shows in full.
func reasonWithoutSample(y *starling.Why) string {
	reason, _, _ := strings.Cut(y.Reason, outputLabel)
	for _, f := range y.Machines.Samples {
		if strings.Contains(f.Reason, outputLabel) {
			return reason
		}
	}
	return y.Reason
}

// failedMachinesText groups machines whose reasons differ only in numbers, such as times and process IDs.
func failedMachinesText(samples []starling.FailureSample) string {
	var b strings.Builder
	for _, g := range groupBy(samples, func(f starling.FailureSample) string { return digitsRE.ReplaceAllString(f.Reason, "") }) {
		fmt.Fprintf(&b, "failed: %s/%s: %s\n", g[0].Region, g[0].Node, strings.ReplaceAll(g[0].Reason, "\n", "\n    "))
		if others := distinct(g[1:], func(f starling.FailureSample) string { return f.Region + "/" + f.Node }); len(others) > 0 {
			fmt.Fprintf(&b, "failed in a similar way: %s\n", strings.Join(others, ", "))
		}
	}
	return b.String()
}
