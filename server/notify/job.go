package notify

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ForJob returns a sink's message about a starling.EventJobFailed, or nil. The sinks for failed deployments get it.
func ForJob(k *starling.Sink, e *starling.Event) *Message {
	if !wantsProblems(k, e, starling.NoticeUnhealthy) {
		return nil
	}
	m := messageOf(e, "")
	m.Type, m.Text = "job.failed", e.App+": "+e.Detail
	m.Data.App, m.Data.Reason = e.App, e.Detail
	m.phase = starling.PhaseFailed // selects Slack's icon
	return m
}

// wantsProblems reports whether a sink is told of an app's problems outside its deployments.
func wantsProblems(k *starling.Sink, e *starling.Event, notice starling.Notice) bool {
	wanted := slices.Contains(k.Notices, notice) || slices.Contains(k.Notices, starling.Notice(starling.PhaseFailed))
	return wanted && !ofCommits(k) && (len(k.Apps) == 0 || slices.Contains(k.Apps, e.App))
}
