package removal

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestConfirmWaitsForAMajorityOrItsTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		peers   []string
		took    time.Duration
		removed bool
	}{
		"only server":  {},
		"majority":     {peers: []string{"down", "up"}},
		"minority":     {peers: []string{"down", "down", "down", "up"}, took: confirmTimeout},
		"alone":        {peers: []string{"down", "down"}, took: confirmTimeout},
		"removed":      {peers: []string{"up", "knows"}, removed: true},
		"late network": {peers: []string{"down", "knows later"}, took: 5 * time.Second, removed: true},
	} {
		bubble.Test(t, func(t *testing.T) {
			l, began := open(t, t.TempDir()), time.Now()
			must(t, l.Confirm(t.Context(), Peers{
				Addrs: func() ([]string, error) { return c.peers, nil },
				Removed: func(_ context.Context, addr string) ([]string, bool) {
					if err := l.CheckConfirmed(); !errors.Is(err, starling.ErrUnavailable) {
						t.Errorf("%s: while asking: %v", name, err)
					}
					if addr == "knows" || addr == "knows later" && time.Since(began) >= c.took {
						return []string{l.ID()}, true
					}
					return nil, addr == "up"
				},
			}))
			if err := l.CheckConfirmed(); time.Since(began) != c.took || (err != nil) != c.removed {
				t.Errorf("%s: after %s: %v", name, time.Since(began), err)
			}
		})
	}
}
