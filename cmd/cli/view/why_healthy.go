package view

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
