package notify

import "github.com/starlingdeploy/starling/pkg/starling"

// ForHealth returns a sink's message about a release that became unhealthy or was reverted after its deployment had ended,
// or nil. Sinks for failed deployments get it too. A commit's status stays as it is.
func ForHealth(k *starling.Sink, e *starling.Event, d *starling.Deployment) *Message {
	notice := NoticeOf(e)
	if !wantsProblems(k, e, notice) {
		return nil
	}
	m := messageOf(e, notice)
	m.setDeployment(d, d.Phase)
	m.Data.Reason, m.Data.RevertedBy = e.Detail, d.RevertedBy
	m.phase = starling.PhaseFailed // selects Slack's icon
	what := " became unhealthy: "
	if notice == starling.NoticeReverted {
		what = " became unhealthy and is being reverted by "
	}
	m.Text = m.subject() + what + e.Detail
	return m
}
