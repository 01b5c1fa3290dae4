package imageapps

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// startLoad starts one client that keeps its connection, and one that connects for each request.
func startLoad(t *testing.T, a app, port int) *visitors.Crowd {
	crowd := visitors.New(t)
	for keep, pause := range map[bool]time.Duration{true: 30 * time.Millisecond, false: 100 * time.Millisecond} {
		var open *client
		hangUp := func() {
			if open != nil {
				open.close()
				open = nil
			}
		}
		crowd.Go(func(r *visitors.Request) time.Duration {
			if r.Kept = open != nil; !r.Kept {
				open = new(a.connect(t, port))
			}
			version, err := open.call(r.ID)
			if r.Release = strings.TrimSpace(version); !errors.Is(err, errLastAnswer) {
				r.Err = err
			}
			if err != nil || !keep {
				hangUp()
			}
			return pause
		}, hangUp)
	}
	awaitRequests(t, crowd)
	return crowd
}

// awaitRequests waits until some more requests have begun and finished.
func awaitRequests(t *testing.T, crowd *visitors.Crowd) {
	now := time.Now()
	testenv.Until(t, stepTimeout, "the clients have sent more requests", func() bool { return len(crowd.Since(now)) >= 10 })
}
