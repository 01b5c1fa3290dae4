package switching

import (
	mathrand "math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
)

const (
	clients      = 4 // half of them keep their connection
	maxThinkTime = 100 * time.Millisecond
)

func startLoad(t *testing.T, newCaller func(string) caller, address string) *visitors.Crowd {
	crowd := visitors.New(t)
	for i := range clients {
		c := newCaller(address)
		crowd.Go(func(r *visitors.Request) time.Duration {
			r.Kept = i%2 == 0
			if r.Release, r.Err = c.call(r.ID); r.Err != nil || !r.Kept {
				c.hangUp()
			}
			return mathrand.N(maxThinkTime)
		}, c.hangUp)
	}
	return crowd
}

// answeredBy reports whether a release has answered a request that began after a time.
func (s *scene) answeredBy(release string, after time.Time) bool {
	return slices.ContainsFunc(s.load.Since(after), func(r visitors.Request) bool { return r.Err == nil && r.Release == release })
}
