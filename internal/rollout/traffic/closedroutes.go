package traffic

import (
	"fmt"
	"math"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A route is closed if a release has served none of its visitors, after more refusals than the previous release's share explains.
// That may be intended, as with a new login, so it is reported but decides nothing.
const (
	minClosedRefusals = 5
	closedByChance    = 0.001 // the highest probability of those refusals under the previous release
	machinesPerClosed = 10    // a larger fleet needs more such requests, because one client can close a route on a quiet machine
)

// visitKey separates WebSocket handshakes from other requests, since they often share a path.
type visitKey struct {
	route     Route
	webSocket bool
}

type routeVisits struct {
	served, refused int64
	streak          int64 // refusals since the last success
	reported        int64 // in ClosedRoute, and not retracted
}

// visitTable holds up to maxRoutes routes that a release or its predecessor has served.
type visitTable map[visitKey]*routeVisits

// count adds a visitor's request to the table, and to c if its route is closed. previous is the previous release's table.
func (t visitTable) count(c *counts, q Request, previous visitTable) {
	if q.Probe || q.Result == Canceled || q.Result == Foreign {
		return
	}
	key := visitKey{q.Route, q.WebSocket}
	ok := (q.Result == Served || q.Result == Incomplete) && (q.Upgraded || !q.WebSocket)
	v := t[key]
	if v == nil {
		if len(t) >= maxRoutes || !ok && previous[key] == nil {
			return
		}
		v = new(routeVisits)
		t[key] = v
	}
	if ok {
		c.Reopened += v.reported
		v.served, v.streak, v.reported = v.served+1, 0, 0
		return
	}
	v.refused, v.streak = v.refused+1, v.streak+1
	if before := previous[key]; v.served == 0 && before.worked() && before.rulesOut(v.refused) {
		v.reported++
		c.ClosedRoute++
	}
}

// worked reports whether the route still served visitors at the end. v may be nil.
func (v *routeVisits) worked() bool { return v != nil && v.served > 0 && v.streak < minClosedRefusals }

// rulesOut reports whether so many refusals in a row are unlikely at v's rate, which Laplace's rule of succession estimates.
func (v *routeVisits) rulesOut(refusals int64) bool {
	rate := float64(v.refused+1) / float64(v.served+v.refused+2)
	return refusals >= minClosedRefusals && math.Pow(rate, float64(refusals)) < closedByChance
}

// ClosedRouteRequests returns a lower bound of the last minute's requests to closed routes, or 0 if they are too few to report.
func ClosedRouteRequests(t starling.ReleaseTraffic) int64 {
	if n := t.Recent.ClosedRoute - t.Recent.Reopened; n > int64(t.Machines/machinesPerClosed) {
		return n
	}
	return 0
}

// ClosedRouteText describes a result of ClosedRouteRequests.
func ClosedRouteText(requests int64) string {
	return fmt.Sprintf("a route that worked before this release now refuses all its visitors (%d or more in the last minute)", requests)
}
