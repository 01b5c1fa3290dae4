package agent

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
)

// onVirtualTime runs a test in a region whose nodes are connected by pipes, so that rates and timeouts do not depend on
// the host's load. Its releases must not start processes. Do not make the test parallel: under the race detector
// it would limit the other tests to one thread.
func onVirtualTime(t *testing.T, test func(t *testing.T, r *region)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.pipes = &pipenet.Network{}
		test(t, r)
	})
}
