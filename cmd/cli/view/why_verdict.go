package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// concernsRelease reports whether an explanation is about how a release runs, rather than about its transfer.
func concernsRelease(y *starling.Why) bool {
	n := &y.Machines
	switch y.Phase {
	case starling.PhaseRollingOut, starling.PhaseFailed:
		unplaced := slices.ContainsFunc(y.Regions, func(r starling.RegionWhy) bool { return r.ChunksDone < r.ChunksTotal && !r.Placed })
		return !unplaced && len(n.Distrusted) == 0 && n.Target > 0 && n.Staged+n.Failed >= n.Target
	default:
		return y.Phase == starling.PhaseSucceeded && (len(y.Ailments) > 0 || y.Standing.Undo != "")
	}
}

// startingAdvice is for machines that have the release's files, but are not healthy yet.
func startingAdvice(y *starling.Why) string {
	if n := &y.Machines; y.Phase != starling.PhaseRollingOut || n.Healthy+n.Failed >= n.Due {
		return ""
	}
	return "  A failing health check is reported at its deadline. To see the app's output now: starling logs " + y.App + "\n"
}

// withoutMinorDigits is withoutDigits, but keeps the status of a process or response.
func withoutMinorDigits(text string) string { return withoutDigits(text) + statusRE.FindString(text) }

// failedMachinesText groups machines whose reasons differ only in times or process IDs, and does not repeat the first if it is shown.
func failedMachinesText(samples []starling.FailureSample, firstShown bool) string {
	var b strings.Builder
	for _, g := range groupBy(samples, func(f starling.FailureSample) string { return withoutMinorDigits(f.Reason) }) {
		if machine := g[0].Region + "/" + g[0].Node + ": "; !firstShown || g[0] != samples[0] {
			fmt.Fprintf(&b, "failed: %s%s\n", machine, strings.ReplaceAll(g[0].Reason, "\n", "\n    "))
		}
		if others := Distinct(g[1:], func(f starling.FailureSample) string { return f.Region + "/" + f.Node }); len(others) > 0 {
			fmt.Fprintf(&b, "failed in a similar way: %s\n", strings.Join(others, ", "))
		}
	}
	return b.String()
}

// FailureText has the app's error message and the progress of its revert. It is for standard error.
func (s Style) FailureText(w *starling.Why) string {
	var b strings.Builder
	switch o := w.Output; {
	case o == nil:
	case o.Note != "":
		b.WriteString(OneLine(o.Note) + "\n")
	case !s.Terminal: // there, the result leads with it
		fmt.Fprintf(&b, "output of %s on %s/%s before the failure:\n", w.App, o.Region, o.Machine)
		for line := range strings.Lines(EscapeControls(o.Text)) {
			b.WriteString("  " + line)
		}
	}
	return b.String() + RevertingLine(w.App, w.Reverting)
}

// notableErrorShare is the share of failed requests from which an app's traffic needs an explanation.
const notableErrorShare = 0.01

// HealthySentence describes an app about which there is nothing to explain. For any other app it returns "".
func HealthySentence(y *starling.Why, app *starling.AppStatus) string {
	settled := app.Condition == starling.ConditionHealthy && app.Next == nil && app.Reverting == nil && !Diverges(*app) && !isSuspect(app)
	intended := app.Release != nil && app.Release.ID == y.Deployment && app.Release.RollbackReason == ""
	troubled := func(r starling.AppRegion) bool { return r.ProxyErrors != nil || r.Absent > 0 || r.Healthy < r.Machines }
	if !settled || !intended || len(y.Ailments) > 0 || slices.ContainsFunc(app.Regions, troubled) || failsRequests(y) {
		return ""
	}
	watched := ""
	if until := app.Release.WatchedUntil; !until.IsZero() {
		watched = ", which is watched until " + until.Local().Format(time.TimeOnly)
	}
	return fmt.Sprintf("%s is healthy: %s machines run %s (%s)%s.\n", app.Name, healthyOf(app.Regions...), describeVersion(app.Release), y.Deployment, watched)
}

func failsRequests(y *starling.Why) bool {
	return y.Traffic != nil && slices.ContainsFunc(y.Traffic.Releases, func(r starling.TrafficSummary) bool {
		return r.Deployment == y.Deployment && (r.ClosedRoute > 0 || float64(r.Errors) > notableErrorShare*float64(r.Requests))
	})
}

// CPUAdvice names the settings that help if CPU limited a download. Otherwise it is empty.
func CPUAdvice(y *starling.Why) string {
	machines := y.Machines.Slowest
	if a := y.Account; a != nil {
		machines = []starling.SlowMachine{{Node: a.Node, FetchMS: a.TookMS, Bound: a.Main()}}
	}
	i := slices.IndexFunc(machines, func(m starling.SlowMachine) bool {
		return m.Bound == starling.BoundCPU && m.FetchMS >= cpuload.NotableTransfer.Milliseconds()
	})
	if i < 0 {
		return ""
	}
	return "CPU limited the download on " + OneLine(machines[i].Node) + ". `transport { tcp = true }` on caches and machines needs less CPU, and `limits.cores` lets an agent use more cores.\n" +
		"`starling doctor` on that machine says which of these is left to try.\n"
}
