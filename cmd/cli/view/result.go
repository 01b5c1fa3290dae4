package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Result says how a deployment stands at now, or how it has ended.
func (s Style) Result(d *starling.Deployment, now time.Time) string {
	return s.ExplainedResult(d, &starling.Why{}, now)
}

// ExplainedResult is Result, with the output that y has found in the app's log.
func (s Style) ExplainedResult(d *starling.Deployment, y *starling.Why, now time.Time) string {
	phase := s.value(d.Phase)
	state := phase + " in " + MS(d.Timings.TotalMS)
	if !d.Phase.Terminal() {
		age := d.Timings.TotalMS
		if !d.CreatedAt.IsZero() { // the total is recorded at the end
			age = max(0, now.Sub(d.CreatedAt).Milliseconds())
		}
		state = s.choose(phase+" in "+MS(age), "is "+phase+", submitted "+MS(age)+" ago")
	}
	var stages, transfers, overhead, machines, reason, fence string
	if s.Verbose {
		stages, overhead = ": "+stagesOf(d.Took()), overheadLine(d)
		transfers = fmt.Sprintf("; bytes: artifact %s, new %s, between regions %s, from caches %s, between machines %s, reused on disk %s",
			HumanBytes(d.Bytes.Artifact), HumanBytes(d.Bytes.New),
			HumanBytes(d.Bytes.WAN), HumanBytes(d.Bytes.CacheOut), HumanBytes(d.Bytes.Peer), HumanBytes(d.Bytes.Local))
	}
	if !s.Terminal || s.Verbose || countsMachines(d) {
		machines = "  machines: " + s.outcomeText(d) + transfers + "\n"
	}
	if d.Reason != "" {
		reason = "  reason: " + s.indented(d.Reason) + "\n"
	}
	standing, rollback := withLoggedError(d.Standing(), y), rollbackLines(d, "  ")
	if s.Terminal && standing.Failure+standing.Output != "" && d.Phase.Terminal() {
		machines, reason = s.failure(standing)+machines, ""
		if d.Rollback != nil {
			rollback = rollbackReleaseLines(d, "  ") + automaticRollbackLine(d.Rollback.Undoing().Decision)
		}
	}
	if s.Terminal && d.Phase == starling.PhaseFailed {
		for line := range strings.Lines(EscapeControls(failedMachinesText(d.Machines.Samples, d.Standing().Failure != ""))) {
			machines += "  " + line
		}
	}
	reason += waitLines("  ", d.Waits, standing)
	if d.IsBuild() {
		return "build " + d.ID + " " + state + "\n" + buildLines(d) + imageLine(d.Image, d.ImageDigest) + failedWorkerLine(d.FailedWorker()) + reason
	}
	if s.Verbose && d.Fence != nil {
		fence = "  " + fenceText(d.Fence) + "\n"
	}
	return d.ID + " " + state + stages + "\n" + machines + imageLine(d.Image, d.ImageDigest) + overhead + rollback +
		unreachableLine(d) + verdictLines(d) + s.choose("", lowTrafficAdvice(d)) + hookLines(d) + s.choose("", failedWorkerLine(d.FailedWorker())) + reason + fence
}

// failure prints the app's output, then the machine's failure, then the reason for which the deployment ended.
func (s Style) failure(f starling.DeploymentStanding) (text string) {
	if f.Output != "" {
		text = "\n    " + s.paint(bold, s.indented(EscapeControls(f.Output))) + "\n\n"
	}
	for _, fact := range []string{s.indented(EscapeControls(f.Failure)), OneLine(f.Reason)} {
		if fact != "" {
			text += "  " + fact + "\n"
		}
	}
	return text
}

// withLoggedError prefers the excerpt from the app's log, which has stack frames, to a reason's single line.
func withLoggedError(f starling.DeploymentStanding, y *starling.Why) starling.DeploymentStanding {
	if f.Failure == "" && y.Output != nil && y.Output.Text != "" {
		f.Output, f.Failure = strings.TrimSuffix(y.Output.Text, "\n"), y.Output.Region+"/"+y.Output.Machine+" printed this before the failure"
	}
	return f
}

// NextStep says, on a terminal, what to do after machines have failed.
func (s Style) NextStep(d *starling.Deployment) string {
	if cause := d.EndCause(); !s.Terminal || d.Standing().Failure == "" && cause != starling.CauseMetric && cause != starling.CauseCrashed {
		return ""
	}
	return "  next: correct the cause and deploy again; `starling logs " + d.App + "` has more output\n"
}

// Revert says how far the revert of d has come. confirmed means that all machines are known to run the previous release.
func (s Style) Revert(d *starling.Deployment, confirmed bool) string {
	previous := " to the previous release: " + s.choose("", "artifact ") + d.RevertedTo.Short()
	switch {
	case s.Terminal && failedBeforeSwitch(d):
		return "  machines keep their release; `starling logs " + d.ID + "` shows what the hook did before it failed\n"
	case d.Phase.Terminal() && d.WaveAt.IsZero() && d.Timings.RolloutMS == 0:
		return "  no machine had switched, so they keep the previous release: " + s.choose("", "artifact ") + d.RevertedTo.Short() + "\n"
	case d.RollbackOf != "":
		return "  machines keep or return to artifact " + d.RevertedTo.Short() + "\n"
	case confirmed:
		return "  reverted" + previous + "\n"
	}
	return "  " + s.choose("the goal was set back", "reverting") + previous + "; `starling status " + d.App + "` shows what machines run\n"
}

// Shortfall says why a deployment that has succeeded must still fail its command. It is empty if there is no such reason.
func Shortfall(d *starling.Deployment) string {
	switch {
	case len(d.HeldRegions) > 0:
		return fmt.Sprintf("%s did not follow, because a missed region hook has not succeeded there: see `starling history %s`", strings.Join(d.HeldRegions, ", "), d.App)
	case !unconfirmed(d):
		return ""
	case d.Machines.Broken > 0:
		return "no machine confirmed " + d.ID + ": " + leftBehindText(&d.Machines)
	case len(d.UnreachableRegions) == 0:
		return "no machine confirmed " + d.ID + ": `starling status " + d.App + "` names the absent ones"
	}
	return "no machine confirmed " + d.ID + ", because these regions are unreachable: " + strings.Join(d.UnreachableRegions, ", ")
}

// failedBeforeSwitch reports whether the hook failed that must succeed before any machine switches.
func failedBeforeSwitch(d *starling.Deployment) bool {
	return slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool {
		return h.Scope == starling.HookDeployment && !h.Post && h.State == starling.HookFailed
	})
}

// unconfirmed reports whether a rollback, stop, start or restart succeeded without reaching any machine.
func unconfirmed(d *starling.Deployment) bool {
	urgent := d.RollbackOf != "" || d.Order == starling.OrderStop || d.Order == starling.OrderStart || d.Order == starling.OrderRestart
	return urgent && d.Phase == starling.PhaseSucceeded && len(d.UnreachableRegions)+d.Machines.AbsentLeaving+d.Machines.Broken > 0 && d.Machines.Healthy+d.Machines.Leaving.Stopped == 0
}

// imageLine gives an image's reference, pinned to its digest, or "" if that is unknown.
func imageLine(image string, digest starling.Digest) string {
	if digest.IsZero() {
		return ""
	}
	name, _, _ := strings.Cut(image, "@")
	return "  image: " + name + "@" + digest.String() + "\n"
}

func unreachableLine(d *starling.Deployment) string {
	var actions []string
	regions := map[string][]string{}
	for _, region := range d.UnreachableRegions {
		action := actionOnReturn(d, region)
		if regions[action] == nil {
			actions = append(actions, action)
		}
		regions[action] = append(regions[action], region)
	}
	var b strings.Builder
	for _, action := range actions {
		fmt.Fprintf(&b, "  unreachable regions, which %s when they return: %s\n", action, strings.Join(regions[action], ", "))
	}
	if len(d.HeldRegions) > 0 && !d.RevertedTo.IsZero() {
		fmt.Fprintf(&b, "  not reverted in %s, where the previous release's region hook has not succeeded: fix it and run `starling app restart %s`, or roll back\n",
			strings.Join(d.HeldRegions, ", "), d.App)
	}
	if unconfirmed(d) {
		b.WriteString("  no machine confirmed it, but its goal remains in force\n")
	}
	return b.String()
}

// actionOnReturn says what an unreachable region will do because of d.
func actionOnReturn(d *starling.Deployment, region string) string {
	switch {
	case !d.RevertedTo.IsZero():
		return "keep or go back to the previous release"
	case d.Fence != nil && !d.Fence.Goal.IsZero(): // withdrawn, and there is no earlier release
		return "stop the app"
	case d.Phase != starling.PhaseSucceeded:
		return "follow the app's current goal"
	case d.Order == starling.OrderDelete:
		return "delete the app"
	case d.Order == starling.OrderStop, d.Spec.Deploy.Targets == starling.StoppedTargets, d.Spec.Deploy.ExcludesRegion(region):
		return "stop the app"
	case d.Order == starling.OrderStart:
		return "start the app"
	case d.Order == starling.OrderRestart:
		return "restart the app"
	case d.RollbackOf != "":
		return "roll back"
	}
	return "switch to this release"
}

// Acted gives a deployment's phase after an action. Verbose output adds its fence or its hold.
func (s Style) Acted(d *starling.Deployment) string {
	text := fmt.Sprintf("%s is %s\n", d.ID, d.Phase)
	switch {
	case d.Paused:
		text = fmt.Sprintf("%s is %s, paused\n", d.ID, d.Phase)
	case d.Phase == starling.PhaseRollingOut:
		text = fmt.Sprintf("%s is %s, %s: %s\n", d.ID, d.Phase, d.StepText(), d.Step().Share)
	}
	if s.Verbose && d.Fence != nil {
		text += "  " + fenceText(d.Fence) + "\n"
	}
	if s.Verbose && d.Hold != nil {
		text += "  " + holdText(d.Hold) + "\n"
	}
	if d.Hold != nil && s.Terminal {
		text += "  held until you run `starling resume " + d.ID + "`\n"
	}
	text += unreachableLine(d) + ApprovalLines(d) + verdictLines(d)
	if d.IgnoreFreeze != nil {
		text += "  freezes are ignored: " + d.IgnoreFreeze.By + "\n"
	}
	return text
}

// holdText gives the log index and the revision at which a paused deployment is held.
func holdText(h *starling.Hold) string {
	s := fmt.Sprintf("held at log index %d", h.Index)
	if !h.Generation.IsZero() {
		s += fmt.Sprintf(": release %d stays at revision %d", h.Generation.Number(), h.Revision)
	}
	return s
}

// fenceText describes the fence of a failed or cancelled deployment: its log index, the revoked lease and the withdrawn release.
func fenceText(f *starling.Fence) string {
	s := fmt.Sprintf("fenced at log index %d", f.Index)
	if f.Lease != 0 {
		s += fmt.Sprintf("; the worker's lease %d is revoked", f.Lease)
	}
	if !f.Goal.IsZero() {
		s += fmt.Sprintf("; release %d was withdrawn", f.Generation.Number())
	}
	return s
}

// ApprovalLines describes missing approvals, or the emergency override that bypassed them.
func ApprovalLines(d *starling.Deployment) string {
	switch missing := d.MissingApprovals(); {
	case d.Approval != nil && d.Approval.Emergency != "":
		return fmt.Sprintf("  EMERGENCY by %s: %s\n", d.Approval.By, d.Approval.Emergency)
	case d.Phase == starling.PhaseAwaitingApproval && missing != "":
		return "  " + missing + "\n"
	}
	return ""
}
