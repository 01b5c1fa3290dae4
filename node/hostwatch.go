package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/selftest"
)

// hostReportEvery is how often a machine reports although nothing has changed, since it cannot see its own clock drift.
const hostReportEvery = time.Hour

// hostWatch notices shortages of the host, and steps of its clock.
type hostWatch struct {
	shortage atomic.Pointer[selftest.Shortage]
	changed  wakeSignal // the leader needs a report
}

func newHostWatch() *hostWatch {
	h := &hostWatch{changed: make(wakeSignal, 1)}
	h.shortage.Store(new(selftest.Shortage))
	return h
}

// run tests the host until ctx ends.
func (h *hostWatch) run(ctx context.Context, dataDir string) {
	test, reported := selftest.NewHost(dataDir), time.Now()
	for retry.Sleep(ctx, selftest.Interval) == nil {
		shortage, now := selftest.ShortageOf(test.Test(ctx).Err), time.Now()
		elapsed := now.Sub(reported)
		step := now.Round(0).Sub(reported) - elapsed // Round removes the monotonic reading
		if *h.shortage.Swap(&shortage) != shortage || step.Abs() > selftest.ClockTolerance/4 || elapsed > hostReportEvery {
			reported = now
			h.changed.notify()
		}
	}
}
