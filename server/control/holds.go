package control

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The conditions that people decide: pauses and approvals. Freezes are in freeze.go.

func (c *Deciding) notPaused() outcome {
	if !c.Dep.Paused {
		return pass()
	}
	resume := "starling resume " + c.Dep.ID
	return waitFor(wait{Kind: starling.WaitPaused, Text: "it is paused", Command: resume, Blocked: true, explain: func(*AnswerInput) []string {
		who := ""
		if h := c.Dep.Hold; h != nil {
			who = fmt.Sprintf(" by %s %s ago", h.By, c.ago(h.At))
		}
		return sentence("It was paused%s: nothing starts until you run `%s`.", who, resume)
	}})
}

// needsApproval reports whether d has yet to be approved.
func needsApproval(d *starling.Deployment) bool {
	begun := []starling.Phase{starling.PhaseRollingOut, starling.PhaseSucceeded, starling.PhaseFailed, starling.PhaseCancelled}
	return d.Spec.Deploy.Strategy.Approval && !d.IsBuild() && !slices.Contains(begun, d.Phase)
}

// approved never passes in phase awaiting_approval, because the approval itself ends that phase.
func (c *Deciding) approved() outcome {
	if c.Dep.Phase != starling.PhaseAwaitingApproval && !needsApproval(c.Dep) {
		return pass()
	}
	missing, approve := c.Dep.MissingApprovals(), "starling approve "+c.Dep.ID
	return waitFor(wait{
		Kind: starling.WaitApproval, Text: cmp.Or(missing, "someone with the approver role must approve it"), Command: approve, Blocked: true,
		missed: cmp.Or(missing, "nobody approved it"),
		explain: func(*AnswerInput) []string {
			how := "`" + approve + "`"
			if missing != "" {
				return sentence("It has been waiting for approvals for %s: %s. Each approver must run %s.", c.ago(c.Dep.PhaseAt), missing, how)
			}
			if c.Dep.Spec.Deploy.Strategy.ApprovalPlan {
				how += " with the hash of the plan that was shown"
			}
			return sentence("It has been waiting for approval for %s: someone with an approver or operator token must run %s.", c.ago(c.Dep.PhaseAt), how)
		},
	})
}
