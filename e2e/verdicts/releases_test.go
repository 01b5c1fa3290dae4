package verdicts

import "net/http"

const (
	oldVersion = "old"
	newVersion = "new"
	usualMS    = 200
)

// page is a response. Its latency varies by 20% in both directions. gRPC uses the code that corresponds to Status.
type page struct{ Status, MS int }

// behaviour is the file behaviour.json, which tells each kind of server what to do.
type behaviour struct {
	Version     string          // sent as a header of each response
	RefusedHost string          // gets status 400
	Health      page            // for requests without a cookie, so that checks pass while visitors of the same path fail
	Pages       map[string]page // for visitors, by path
	ColdPages   map[string]page // replace Pages for ColdMS after the first visit
	ColdMS      int
	BlockedMS   int // after the first visit, nothing is answered for this long
	CrashMS     int // if set, the server exits this long after each start
}

// fault is what visitors or the balancer can notice about a release, besides its latency.
type fault int

const (
	noFault fault = iota
	warmsSlowly
	answers500
	answers404
	refusesBalancer
	crashesLate
)

func (s scenario) behaviour(version string, f fault, ms int) behaviour {
	b := behaviour{Version: version, RefusedHost: "unknown.example", Health: page{Status: http.StatusOK}, Pages: s.pages(ms)}
	if s.healthPath == "/" {
		b.Health.MS = ms
	}
	failAll := func(status int) {
		for path := range b.Pages {
			b.Pages[path] = page{Status: status}
		}
	}
	switch f {
	case noFault:
	case warmsSlowly:
		b.BlockedMS, b.ColdMS, b.ColdPages = 12_000, 20_000, s.pages(3*ms)
	case answers500:
		failAll(http.StatusInternalServerError)
	case answers404:
		failAll(http.StatusNotFound)
	case refusesBalancer:
		b.RefusedHost = balancerHost
	case crashesLate:
		b.CrashMS = 15_000
	}
	return b
}

func (s scenario) pages(ms int) map[string]page {
	return map[string]page{
		s.path("home"):    {http.StatusOK, ms},
		s.path("asset"):   {http.StatusOK, ms / 10},
		s.path("report"):  {http.StatusOK, ms * 3},
		s.path("missing"): {Status: http.StatusNotFound},
		s.path("broken"):  {Status: http.StatusInternalServerError},
	}
}

func (s scenario) path(page string) string {
	switch {
	case s.server == grpc:
		return "/shop.Pages/" + page
	case page == "home":
		return "/"
	}
	return "/" + page
}
