package proxy

import (
	"context"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxCountedReleases = 16 // in one Traffic; the agent takes one at each switch
	// collectTimeout is how long a replaced proxy waits for the agent to take its last counts.
	collectTimeout = 15 * time.Second
)

// Traffic is what a proxy has counted and logged since it was last asked.
type Traffic struct {
	Releases  map[string]*starling.TrafficCounts `json:"releases,omitempty"` // by Routes.Release
	Visits    map[string]*starling.TrafficCounts `json:"visits,omitempty"`   // the same for traffic analysis
	Waiting   map[string]int64                   `json:"waiting,omitempty"`  // see starling.ReleaseTraffic
	Age       time.Duration                      `json:"age,omitempty"`      // of the first count
	AccessLog []byte                             `json:"access_log,omitempty"`
}

// counter holds the outcomes of requests until the agent takes them.
type counter struct {
	began time.Time
	log   accessLog

	mu       sync.Mutex
	releases map[string]*starling.TrafficCounts
	visits   map[string]*starling.TrafficCounts
	routes   traffic.Routes
	first    time.Duration
	open     map[*record]struct{} // see waiting.go
}

// now is cheaper than time.Now, which reads two clocks.
func (c *counter) now() time.Duration { return time.Since(c.began) }

func (c *counter) add(r *record, o outcome) {
	if r.routes.AccessLog && !r.request.healthCheck {
		defer c.log.add(r, o) // last, so that a logged request is also counted
	}
	c.count(r, o)
}

// count counts a request, once. The caller holds r.mu.
func (c *counter) count(r *record, o outcome) {
	bucket := starling.LatencyBucket(r.latency)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, r)
	if r.counted || o == rejected || o == canceled && !r.sent || r.routes.Release == "" {
		return
	}
	if r.counted = true; c.releases == nil {
		c.releases, c.first = map[string]*starling.TrafficCounts{}, c.now()
		c.visits = map[string]*starling.TrafficCounts{}
	}
	counts := c.releases[r.routes.Release]
	if counts == nil {
		if len(c.releases) == maxCountedReleases {
			return
		}
		counts = new(starling.TrafficCounts)
		c.releases[r.routes.Release], c.visits[r.routes.Release] = counts, new(starling.TrafficCounts)
	}
	if c.routes.Count(c.visits[r.routes.Release], r.routes.Release, r.visit(o)); r.request.healthCheck {
		return
	}
	if counts.Requests++; o == canceled || o == incomplete {
		counts.Canceled++
	} else if o != succeeded {
		counts.Errors++
		return
	}
	if o != canceled && !r.request.events { // some servers send the head only with the first event
		traffic.AddLatency(counts, bucket)
	}
}

// hasServed reports whether a release has served the route of a request. The caller holds r.mu.
func (c *counter) hasServed(r *record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.routes.Served(r.routes.Release, r.route)
}

func (c *counter) take() *Traffic {
	t := &Traffic{AccessLog: c.log.take(), Waiting: c.checkWaiting()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.Releases, c.releases = c.releases, nil; t.Releases != nil {
		t.Visits, t.Age = c.visits, c.now()-c.first
		for name, v := range t.Visits {
			v.LoggedProbes, v.LoggedProbeErrors = t.Releases[name].Requests-v.Requests, t.Releases[name].Errors-v.Errors
		}
	}
	return t
}

// awaitTaken returns when no counts are left, after collectTimeout, or when ctx ends.
func (c *counter) awaitTaken(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	for !c.empty() && retry.Sleep(ctx, exitPoll) == nil {
	}
}

func (c *counter) empty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.releases == nil
}
