package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// StateText names a release's state. It is empty for a stop, and if the server sends no state.
func StateText(state starling.ReleaseState) string {
	if state == starling.ReleaseOnTrial {
		return "on trial"
	}
	return string(state)
}

// StateLine gives the state of the release that a rollback restores. It is empty if that is not known.
func StateLine(to starling.PlanRelease, state starling.ReleaseState) string {
	if state == "" {
		return ""
	}
	return fmt.Sprintf("release %d is %s\n", to.Generation.Number(), StateText(state))
}

// stateFact is a state with the reason for a rejection, which may be empty.
func stateFact(state starling.ReleaseState, rejection string) string {
	if state != starling.ReleaseRejected || rejection == "" {
		return StateText(state)
	}
	return StateText(state) + ": " + OneLine(starling.Headline(rejection))
}

// RejectedLine is empty unless the release is rejected.
func RejectedLine(release uint64, state starling.ReleaseState, rejection string) string {
	if state != starling.ReleaseRejected {
		return ""
	}
	return fmt.Sprintf("release %d was %s\n", release, stateFact(state, rejection))
}

// RejectedReleases names the rejected releases of a history.
func RejectedReleases(all []starling.HistoryEntry) string {
	var b strings.Builder
	for i := range all {
		if e := &all[i]; e.Phase == starling.PhaseSucceeded {
			b.WriteString(RejectedLine(e.Release, e.State, e.Rejection))
		}
	}
	return b.String()
}

// GaveUpLine says why an app's automatic rollbacks have stopped. It is empty if they have not.
func GaveUpLine(app *starling.AppStatus) string {
	if app.GaveUp == "" {
		return ""
	}
	return fmt.Sprintf("automatic rollbacks of %s have stopped: %s\n", app.Name, OneLine(app.GaveUp))
}
