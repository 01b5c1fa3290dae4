package cli

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// outputLabel separates a machine's reason from the output of the app.
const outputLabel = "; its last output:"

// concernsRelease reports whether an explanation is about a release that failed or is unhealthy, rather than about its transfer.
func concernsRelease(y *starling.Why) bool {
	return y.Phase == starling.PhaseFailed && y.Timings.RolloutMS > 0 || y.Phase == starling.PhaseSucceeded && len(y.Ailments) > 0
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
