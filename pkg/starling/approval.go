package starling

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
)

// Event types for access rules and approvals.
const (
	EventRulesApplied         = "rules.applied"         // Detail: which rules were applied, by whom, and in which region
	EventAppApproval          = "app.approval_changed"  // Detail: the old and the new requirement
	EventDeploymentApproved   = "deployment.approved"   // Detail: approvals given and required, and the plan
	EventDeploymentUnapproved = "deployment.unapproved" // its plan has changed
	EventDeploymentEmergency  = "deployment.emergency"  // Detail: the reason
)

// MaxApprovers bounds Approvers.Count.
const MaxApprovers = 10

// Approvers says who must approve a deployment. All must name the same plan.
type Approvers struct {
	Count     int      `json:"count"`
	Groups    []string `json:"groups,omitempty"`    // each approver must be in one of these; empty: anyone with the permission
	Submitter bool     `json:"submitter,omitempty"` // the submitter may approve too

	ExcludePusher bool `json:"exclude_pusher,omitempty"` // the person whose push caused the deployment may not approve it
	Stop          bool `json:"stop,omitempty"`           // stopping the app needs approval too
}

// extras describes the optional settings, for ApprovalText.
func (a *Approvers) extras() (text string) {
	if a.ExcludePusher {
		text += ", not by the pusher"
	}
	if a.Stop {
		text += ", also to stop the app"
	}
	return text
}

func (s *Strategy) checkApprovers() error {
	const field = "deploy.strategy.approvers"
	switch a := s.Approvers; {
	case a == nil:
		return nil
	case !s.Approval:
		return Invalidf(field, "requires approval: set approval = true")
	case a.Count < 1 || a.Count > MaxApprovers:
		return Invalidf(field+".count", "%d is not between 1 and %d", a.Count, MaxApprovers)
	}
	return checkItems(field+".groups", s.Approvers.Groups, checkSubject)
}

// ApprovalText describes the required approvals in human-readable form.
func (s *Strategy) ApprovalText() string {
	text := "one approval"
	switch a := s.Approvers; {
	case !s.Approval:
		return "no approval"
	case a != nil && a.Submitter:
		return fmt.Sprintf("approval by %d%s, the submitter included%s", a.Count, a.from(), a.extras())
	case a != nil:
		return fmt.Sprintf("approval by %d%s%s", a.Count, a.from(), a.extras())
	case s.ApprovalPlan:
		text += " that names its plan"
	}
	return text
}

func (a *Approvers) from() string {
	if len(a.Groups) == 0 {
		return ""
	}
	return " of group " + strings.Join(a.Groups, " or ")
}

// ApprovedBy returns the names of the approvers whose approvals count towards Approvers.
func (d *Deployment) ApprovedBy() []string {
	var names []string
	for _, a := range d.Approvals {
		names = append(names, a.By)
	}
	return names
}

// MissingApprovals says who has approved and who still must; "" if the app names no approvers.
func (d *Deployment) MissingApprovals() string {
	a := d.Spec.Deploy.Strategy.Approvers
	if a == nil {
		return ""
	}
	text := fmt.Sprintf("%d%s must approve", a.Count, a.from())
	if n := len(d.Approvals); n > 0 {
		text = fmt.Sprintf("approved by %s; %d more%s must approve", strings.Join(d.ApprovedBy(), ", "), a.Count-n, a.from())
	}
	if !a.Submitter && d.Actor != "" {
		text += ", but not " + d.Actor + ", who submitted it"
	}
	if from := d.From; a.ExcludePusher && from != nil && from.PusherEmail+from.Pusher != "" {
		text += ", and not " + cmp.Or(from.PusherEmail, from.Pusher) + ", who pushed the commit"
	}
	return text
}

// SameApproval reports whether two strategies demand the same approvals.
func (s *Strategy) SameApproval(o *Strategy) bool {
	return s.Approval == o.Approval && s.ApprovalPlan == o.ApprovalPlan && reflect.DeepEqual(s.Approvers, o.Approvers)
}
