package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxRoutes        = 128 // of a release; further ones share otherRoutes
	routeSegments    = 3
	minRouteRequests = 5    // before a route's latency or errors are taken as usual
	routeMemory      = 2000 // responses, at which a route's histogram is halved
)

// Route identifies similar requests: those with the same method and first path segments, apart from segments with digits.
type Route uint64

const otherRoutes Route = 0

// RouteOf returns the route of a path without its query.
func RouteOf(method, path string) Route {
	hash := Route(14695981039346656037) // FNV-1a; hash/fnv would copy the strings
	add := func(text string) {
		for i := range len(text) {
			hash = (hash ^ Route(text[i])) * 1099511628211
		}
	}
	add(method)
	for i := 0; i <= routeSegments && path != ""; i++ {
		var segment string
		segment, path, _ = strings.Cut(path, "/")
		if add("/"); !strings.ContainsAny(segment, "0123456789") {
			add(segment)
		}
	}
	return hash
}

// Result is how a request has ended.
type Result int

// The results.
const (
	Served       Result = iota
	Incomplete          // the client left during a successful response
	Canceled            // the client left early
	Unrecognized        // status 400 or 404, or its equivalent in gRPC
	ClientError         // any other 4xx or equivalent
	Foreign             // for a file that the release need not have, such as another release's script
	Failed
	TimedOut
)

// Request is one request that has ended.
type Request struct {
	Route   Route
	Probe   bool
	Result  Result
	Latency time.Duration // negative: it has no meaning

	WebSocket, Upgraded bool // it is a handshake; the app has accepted that
}

// Routes compares each request with those of the same route under the previous release, so that a changed mix of
// requests is not taken for a changed release. The zero value is ready to use, by one goroutine at a time.
type Routes struct {
	releases []*releaseRoutes // the last used is last
}

type releaseRoutes struct {
	name           string
	own, reference routeTable

	visits, previousVisits visitTable
}

type routeTable map[Route]*routeStats

type routeStats struct {
	served   bool // by this release or an earlier one
	failures int  // in a row
	timed    counts

	usualLatency time.Duration // upper bound under the previous release
	usuallyFails bool
}

// key returns the entry that holds a route, or would.
func (t routeTable) key(r Route) Route {
	if t[r] == nil && len(t) >= maxRoutes {
		return otherRoutes
	}
	return r
}

func (t routeTable) served(r Route) bool {
	s := t[t.key(r)]
	return s != nil && s.served
}

func (rs *Routes) release(name string) *releaseRoutes {
	var r *releaseRoutes
	if i := slices.IndexFunc(rs.releases, func(r *releaseRoutes) bool { return r.name == name }); i >= 0 {
		r = rs.releases[i]
		rs.releases = slices.Delete(rs.releases, i, i+1)
	} else if r = (&releaseRoutes{name: name, own: routeTable{}, visits: visitTable{}}); len(rs.releases) > 0 {
		previous := rs.releases[len(rs.releases)-1]
		r.reference, r.previousVisits = previous.known(), previous.visits
	}
	rs.releases = append(slices.Delete(rs.releases, 0, max(0, len(rs.releases)+1-meteredReleases)), r)
	return r
}

// known returns the release's routes, and as many as fit of those that only earlier releases were asked for.
func (r *releaseRoutes) known() routeTable {
	all := maps.Clone(r.own)
	for route, s := range r.reference {
		if all[route] == nil && len(all) < maxRoutes-1 {
			all[route] = s
		}
	}
	return all
}

func (r *releaseRoutes) stats(route Route) *routeStats {
	route = r.own.key(route)
	if r.own[route] != nil {
		return r.own[route]
	}
	s, before := &routeStats{}, cmp.Or(r.reference[r.reference.key(route)], &routeStats{})
	s.served, s.usuallyFails = before.served, before.failures >= minRouteRequests
	switch usual := before.timed.Quantile(0.9); {
	case before.timed.Requests >= minRouteRequests:
		s.usualLatency = max(time.Duration(baselineSlowdown*float64(usual)), usual+minSlowdown/2)
	case r.reference.describesTraffic(): // so this is a new kind of request, which says nothing about the release
		s.usualLatency = time.Hour
	}
	r.own[route] = s
	return s
}

// describesTraffic reports whether most requests were to routes with a usual latency.
func (t routeTable) describesTraffic() bool {
	var frequent, all int64
	for _, s := range t {
		if all += s.timed.Requests; s.timed.Requests >= minRouteRequests {
			frequent += s.timed.Requests
		}
	}
	return 2*frequent > all
}

// Served reports whether a release or an earlier one has served a route.
func (rs *Routes) Served(release string, route Route) bool { return rs.release(release).served(route) }

func (r *releaseRoutes) served(route Route) bool {
	return r.own.served(route) || r.reference.served(route)
}

// Count adds a request to a release to c.
func (rs *Routes) Count(c *starling.TrafficCounts, release string, q Request) {
	r := rs.release(release)
	r.visits.count(c, q, r.previousVisits)
	known := r.served(q.Route)
	switch {
	case !q.Probe:
		r.countVisit(c, q, known)
	case q.Result == Served, q.Result == Incomplete:
		c.Probes++
		r.stats(q.Route).served = true
	case known: // otherwise it may be a scanner's guess
		c.Probes++
		if c.FailedProbes++; q.Result == Unrecognized {
			c.UnrecognizedProbes++
		}
	}
}

func (r *releaseRoutes) countVisit(c *counts, q Request, known bool) {
	c.Requests++
	switch q.Result {
	case Served:
		r.stats(q.Route).countSuccess(c, q.Latency)
	case Incomplete:
		c.Canceled++
		r.stats(q.Route).countSuccess(c, q.Latency)
	case Canceled:
		c.Canceled++
	case Foreign:
		c.Foreign++
	case ClientError:
		if c.ClientErrors++; known {
			c.Refused++
		}
	case Unrecognized:
		if c.ClientErrors++; known {
			c.Refused++
			c.Unrecognized++
		}
	case TimedOut:
		c.Errors++
		c.TimedOut++
	case Failed:
		s := r.stats(q.Route)
		s.failures++
		if c.Errors++; s.usuallyFails {
			c.UsualErrors++
		}
	}
}

func (s *routeStats) countSuccess(c *counts, latency time.Duration) {
	if s.served, s.failures, s.usuallyFails = true, 0, false; latency < 0 {
		return
	}
	if latency < s.usualLatency {
		c.UsualLatency++
	}
	bucket := starling.LatencyBucket(latency)
	AddLatency(c, bucket)
	AddLatency(&s.timed, bucket)
	if s.timed.Requests++; s.timed.Requests >= routeMemory {
		for i := range s.timed.Latency {
			s.timed.Latency[i] /= 2
		}
		s.timed.Requests = s.timed.Timed()
	}
}

// AddLatency increments a bucket of counts that are not shared yet.
func AddLatency(c *starling.TrafficCounts, bucket int) {
	for len(c.Latency) <= bucket {
		c.Latency = append(c.Latency, 0)
	}
	c.Latency[bucket]++
}
