package proxy

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// unansweredAfter is when a request without a response head counts as an error. The request itself continues.
const unansweredAfter = time.Minute

// await notes a request until it is counted, so that a release that hangs is seen even if its clients never give up.
func (c *counter) await(r *record) {
	if r.request.events || r.request.grpc && !r.request.deadline { // a stream may have nothing to send yet
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*record]struct{}{}
	}
	c.open[r] = struct{}{}
}

// checkWaiting counts the requests that have waited for unansweredAfter, and returns the number of other slow ones by release.
func (c *counter) checkWaiting() map[string]int64 {
	c.mu.Lock()
	open := slices.Collect(maps.Keys(c.open))
	c.mu.Unlock()
	waiting := map[string]int64{}
	for _, r := range open {
		r.update(func() outcome {
			switch waited := r.waited(); {
			case r.status != 0:
			case waited >= unansweredAfter:
				c.count(r, failed)
			case waited >= starling.SlowResponse && !r.probe:
				waiting[r.routes.Release]++
			}
			return ""
		})
	}
	return waiting
}
