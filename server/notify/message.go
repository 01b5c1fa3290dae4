package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Message is one event as sinks are told of it. A sink that is told twice sees the same ID.
type Message struct {
	ID        string                      `json:"id"`
	Type      string                      `json:"type"` // deployment. and the notice
	Timestamp time.Time                   `json:"timestamp"`
	Text      string                      `json:"text"` // for people
	Data      Details                     `json:"data"`
	git       string                      // of the app's source
	branch    string                      // that has the commit; empty if unknown
	phase     starling.Phase              // of which the notice is
	cause     starling.Cause              // of Data.Reason
	standing  starling.DeploymentStanding // brief
}

// Details describes a message's deployment at the time of delivery, which may be later than the event.
type Details struct {
	Region     string          `json:"region"` // the app's home
	App        string          `json:"app"`
	Deployment string          `json:"deployment"`
	Phase      starling.Phase  `json:"phase"`
	SHA        string          `json:"sha,omitempty"`
	Artifact   starling.Digest `json:"artifact,omitzero"`
	Actor      string          `json:"actor,omitempty"`  // who did what is told
	By         string          `json:"by,omitempty"`     // who submitted the deployment
	Reason     string          `json:"reason,omitempty"` // why it failed or was cancelled
	RevertedTo starling.Digest `json:"reverted_to,omitzero"`
	RollbackOf string          `json:"rollback_of,omitempty"`
	Emergency  string          `json:"emergency,omitempty"` // who has let it roll out without approvals, and why
	// UnreachableRegions have not confirmed the result.
	UnreachableRegions []string `json:"unreachable_regions,omitempty"`
	RollbackReason     string   `json:"rollback_reason,omitempty"` // why an automatic rollback was started
	RevertedBy         string   `json:"reverted_by,omitempty"`     // the automatic rollback of this deployment
	// Broken counts the broken machines that were left behind, and BrokenSamples are the first of them.
	Broken        int                   `json:"broken,omitempty"`
	BrokenSamples []starling.BrokenNode `json:"broken_samples,omitempty"`
}

// NoticeOf returns what an event tells, empty if nothing that sinks could be told.
func NoticeOf(e *starling.Event) starling.Notice {
	switch e.Type {
	case starling.EventDeploymentQueued:
		return starling.NoticeSubmitted
	case starling.EventDeploymentPaused:
		return starling.NoticePaused
	case starling.EventDeploymentResumed:
		return starling.NoticeResumed
	case starling.EventDeploymentUnhealthy:
		return starling.NoticeUnhealthy
	case starling.EventDeploymentReverted:
		return starling.NoticeReverted
	case starling.EventDeploymentPhase:
		if n := starling.Notice(e.Phase); slices.Contains(starling.Notices(), n) {
			return n
		}
	}
	return ""
}

// For returns what a sink is to be told of an event about d, nil if nothing.
func For(k *starling.Sink, e *starling.Event, d *starling.Deployment) *Message {
	notice := NoticeOf(e)
	if notice == "" || d == nil || len(k.Apps) > 0 && !slices.Contains(k.Apps, e.App) {
		return nil
	}
	reverted := notice == starling.Notice(starling.PhaseFailed) && !d.RevertedTo.IsZero()
	if !slices.Contains(k.Notices, notice) && !(reverted && slices.Contains(k.Notices, starling.NoticeReverted)) {
		return nil
	}
	if d.SHA == "" && ofCommits(k) {
		return nil // a prebuilt artifact is no commit's
	}
	m := messageOf(e, notice)
	m.setDeployment(d, e.Phase)
	m.Text = m.sentence(notice)
	return m
}

func messageOf(e *starling.Event, notice starling.Notice) *Message {
	return &Message{
		ID:   fmt.Sprintf("evt_%s_%d_%d", e.Region, e.Index, e.N),
		Type: "deployment." + string(notice), Timestamp: e.At,
		Data: Details{Region: e.Region, Actor: e.Actor},
	}
}

// Trial returns a message by which a sink is tried. It tells how the newest of ds stands that
// the sink may be told of, so that a commit is given its true status; where there is none, it
// is about nothing, which for a sink that is told of commits is an ErrConflict.
func Trial(k *starling.Sink, region string, ds []*starling.Deployment, now time.Time) (*Message, error) {
	m := &Message{ID: fmt.Sprintf("test_%s_%d", region, now.UnixNano()), Type: "test", Timestamp: now.UTC(), Data: Details{Region: region}}
	for _, d := range ds {
		if d.Home == region && (len(k.Apps) == 0 || slices.Contains(k.Apps, d.App)) && (d.SHA != "" || !ofCommits(k)) {
			m.setDeployment(d, d.Phase)
			notice := starling.Notice(d.Phase)
			if d.Phase == starling.PhaseQueued {
				notice = starling.NoticeSubmitted
			}
			if m.Text = m.sentence(notice); !ofCommits(k) {
				m.Text = "Test notification. Last deployment: " + m.Text
			}
			return m, nil
		}
	}
	if ofCommits(k) {
		return nil, fmt.Errorf("%w: sink %s reports commit statuses, but none of its apps in region %s has deployed a commit: deploy one first", starling.ErrConflict, k.Name, region)
	}
	m.Text = "Test notification: Starling notifies sink " + k.Name + " of deployments in region " + region + " here."
	return m, nil
}

// ofCommits reports whether a sink keeps the statuses of commits.
func ofCommits(k *starling.Sink) bool {
	return k.Kind == starling.SinkGitHub || k.Kind == starling.SinkGitLab
}

// setDeployment fills in the details of d, for a message about its phase p, which d may have left since.
func (m *Message) setDeployment(d *starling.Deployment, p starling.Phase) {
	m.Data.App, m.Data.Deployment, m.Data.Phase, m.Data.SHA, m.Data.Artifact = d.App, d.ID, p, d.SHA, d.Artifact
	m.Data.By, m.Data.RollbackOf = d.Actor, d.RollbackOf
	m.git, m.branch, m.phase = d.Spec.Source.Git, branchOf(d), p
	if a := d.Approval; a != nil && a.Emergency != "" {
		m.Data.Emergency = a.By + ": " + a.Emergency
	}
	if d.Rollback != nil {
		m.Data.RollbackReason = d.Rollback.Reason
	}
	if p.Terminal() {
		m.cause, m.standing = d.EndCause(), d.Standing().Brief()
		m.Data.Reason, m.Data.RevertedTo, m.Data.UnreachableRegions = d.Reason, d.RevertedTo, d.UnreachableRegions
		m.Data.Broken, m.Data.BrokenSamples = d.Machines.Broken, d.Machines.BrokenSamples
	}
}

// subject names the deployment in a sentence.
func (m *Message) subject() string {
	text := m.Data.App
	if m.Data.SHA != "" {
		text += " " + m.Data.SHA[:min(12, len(m.Data.SHA))]
	}
	if m.Data.RollbackReason != "" {
		text += " (automatic rollback)"
	} else if m.Data.RollbackOf != "" {
		text += " (rollback)"
	}
	return text
}

// sentence tells it to people.
func (m *Message) sentence(notice starling.Notice) string {
	what := map[starling.Notice]string{
		starling.NoticeSubmitted:                        "was submitted",
		starling.Notice(starling.PhaseBuilding):         "is being built",
		starling.Notice(starling.PhaseReplicating):      "is replicating to regions",
		starling.Notice(starling.PhaseStaging):          "is being staged on machines",
		starling.Notice(starling.PhaseAwaitingApproval): "awaits approval",
		starling.Notice(starling.PhaseRollingOut):       "is rolling out",
		starling.NoticePaused:                           "was paused",
		starling.NoticeResumed:                          "was resumed",
		starling.Notice(starling.PhaseSucceeded):        "succeeded",
		starling.Notice(starling.PhaseFailed):           "failed",
		starling.Notice(starling.PhaseCancelled):        "was cancelled",
	}[notice]
	text := m.subject()
	if m.Data.Emergency != "" {
		text += " (EMERGENCY by " + starling.Clip(m.Data.Emergency, maxReasonBytes) + ")"
	}
	text += " " + what
	if !m.Data.RevertedTo.IsZero() {
		text += " and was reverted"
	}
	if len(m.Data.UnreachableRegions) > 0 {
		text += " (not confirmed by " + strings.Join(m.Data.UnreachableRegions, ", ") + ")"
	}
	text += m.leftBehind()
	if m.Data.Reason != "" {
		text += ": " + m.reasonText()
	}
	if m.Data.RollbackReason != "" {
		text += ". It was started because " + starling.Clip(m.Data.RollbackReason, maxReasonBytes)
	}
	return text
}

// reasonText shortens the deployment's reason. Of a machine's output it keeps the error.
func (m *Message) reasonText() string {
	reason, s := strings.TrimSpace(m.Data.Reason), m.standing
	if len(reason) <= maxReasonBytes || s.Failure == "" {
		return starling.Clip(reason, maxReasonBytes)
	}
	return starling.Failure{Summary: s.Reason + ": " + s.Failure, Output: s.Output, ErrorFirst: true}.Clipped(maxReasonBytes).String()
}

// leftBehind names the first broken machines, or returns "" if there are none.
func (m *Message) leftBehind() string {
	const maxNamed = 3
	if m.Data.Broken == 0 {
		return ""
	}
	parts := []string{fmt.Sprintf("%d broken and left behind", m.Data.Broken)}
	named := m.Data.BrokenSamples[:min(len(m.Data.BrokenSamples), maxNamed)]
	for _, n := range named {
		parts = append(parts, n.Region+"/"+n.Node+": "+n.Fault.Text())
	}
	if more := m.Data.Broken - len(named); more > 0 && len(named) > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return " (machines: " + strings.Join(parts, "; ") + ")"
}

// maxReasonBytes is how much of a reason a text has.
const maxReasonBytes = 400
