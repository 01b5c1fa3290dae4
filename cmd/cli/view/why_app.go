package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxWhyProblems bounds the census problems that `why APP` repeats.
const maxWhyProblems = 5

// Targeted is what an app's targets select. It explains why the app has no machine.
type Targeted struct {
	Selector string
	Machines []starling.NodeStatus // that match, in any state
	Unlisted []string              // regions whose machines could not be listed
}

// AppSummary says in sentences what an app runs, or why nothing runs. targeted is needed only for an app that is down.
func AppSummary(app *starling.AppStatus, unheard []string, targeted *Targeted) []string {
	out := []string{whatRuns(app)}
	if targeted != nil {
		out = append(out, targeted.causes()...)
	}
	if app.Census != nil && app.Condition != starling.ConditionDown {
		problems := app.Census.Problems
		for _, text := range problems[:min(len(problems), maxWhyProblems)] {
			out = append(out, "Not converged: "+text+".")
		}
		if len(problems) > maxWhyProblems {
			out = append(out, fmt.Sprintf("`starling status %s` lists %d more.", app.Name, len(problems)-maxWhyProblems))
		}
	}
	if len(unheard) > 0 {
		out = append(out, "These regions do not answer, so their machines are not counted: "+strings.Join(unheard, ", ")+".")
	}
	if app.Behind > 0 {
		out = append(out, fmt.Sprintf("Waiting behind %s: %s.", app.Next.ID, countOf(app.Behind, "deployment")))
	}
	return out
}

func whatRuns(app *starling.AppStatus) string {
	rel, c := app.Release, app.Census
	switch {
	case app.Condition == starling.ConditionUndeployed:
		return "Nothing runs, because no deployment has succeeded."
	case app.Condition == starling.ConditionStopped && rel != nil && rel.Order == starling.OrderStop:
		return fmt.Sprintf("Nothing runs, because %s stopped the app (%s). `starling app start %s` starts it.", OrDash(rel.Actor), rel.ID, app.Name)
	case app.Condition == starling.ConditionStopped:
		return "Nothing runs, because the app is stopped."
	case app.Condition == starling.ConditionDown:
		return "No live machine runs it."
	case app.Condition == starling.ConditionUnknown:
		return "No machine is known to run it."
	case c == nil || c.Deployment == "":
		return "No release is wanted on any machine."
	}
	wanted := c.Deployment
	for _, d := range []*starling.DeploymentBrief{rel, app.Next, app.Failed} {
		if d != nil && d.ID == c.Deployment {
			wanted = describeVersion(d) + " (" + d.ID + ")"
		}
	}
	text := fmt.Sprintf("%d of %d machines run %s.", c.Wanted, c.Total, wanted)
	if rel != nil && rel.ID != c.Deployment && c.Wanted < c.Total {
		text += fmt.Sprintf(" The last successful release is %s (%s).", describeVersion(rel), rel.ID)
	}
	return text
}

// causes has a sentence for each reason that keeps matching machines from running an app.
func (t *Targeted) causes() (out []string) {
	names := map[string][]string{}
	var reasons []string
	for i := range t.Machines {
		n := &t.Machines[i]
		reason := idleReason(n)
		if !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
		names[reason] = append(names[reason], n.Region+"/"+n.Name)
	}
	for _, reason := range reasons {
		out = append(out, fmt.Sprintf("Its targets match machines that %s: %s.", reason, someNames(names[reason])))
	}
	switch {
	case len(t.Unlisted) > 0:
		out = append(out, "The machines of these regions could not be listed: "+strings.Join(t.Unlisted, ", ")+".")
	case len(t.Machines) > 0:
	case t.Selector == "":
		out = append(out, "The cluster has no machine.")
	default:
		out = append(out, "No machine matches its targets, `"+t.Selector+"`. `starling node list` shows the machines' tags.")
	}
	return out
}

func idleReason(n *starling.NodeStatus) string {
	switch {
	case n.Standing == starling.StandingRevoked:
		return "are revoked"
	case n.Cordoned:
		return "are cordoned (`starling node undrain NAME` returns one to service)"
	case n.Standing == starling.StandingDraining:
		return "are drained (`starling node undrain NAME` returns one to service)"
	case !n.Alive && !n.NotKnownYet:
		return "are dead"
	}
	return "have not reported on it yet"
}

// AppWhy has an app's headline and summary, which precede the explanation of its deployment.
func (s Style) AppWhy(app *starling.AppStatus, summary []string) string {
	var b strings.Builder
	b.WriteString(s.AppHeadline(app))
	for _, sentence := range summary {
		b.WriteString("  " + OneLine(sentence) + "\n")
	}
	return b.String()
}
