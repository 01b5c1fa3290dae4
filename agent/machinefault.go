package agent

import (
	"context"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// diskState is the last result of the disk's test.
type diskState struct {
	test    *selftest.Disk
	reserve sync.Mutex // held while the reserve file changes size

	mu    sync.Mutex
	fault starling.NodeFault
}

// testDisk tests the disk, and announces a changed result. The loop must not call it.
func (a *Agent) testDisk(ctx context.Context) selftest.Result {
	r := a.disk.test.Test(ctx)
	a.disk.mu.Lock()
	defer a.disk.mu.Unlock()
	if ctx.Err() != nil || r.Fault == a.disk.fault {
		return r
	}
	if a.disk.fault = r.Fault; r.Fault != "" {
		a.log.Error("this machine is broken", "fault", r.Fault, "error", r.Err)
	} else {
		a.log.Info("this machine works again")
	}
	if a.conf.FaultChanged != nil {
		a.conf.FaultChanged(r.Fault)
	}
	a.run.post(diskTested{a: a, fault: r.Fault})
	return r
}

// excusesRelease tests the disk at once, because a release crashes or fails requests before the periodic test finds a fault.
// It reports whether those are no evidence against g. It does not wait for the loop.
func (a *Agent) excusesRelease(g *starling.Goal) bool {
	if !blame.IgnoresBroken(&g.Deploy) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return a.disk.test.Test(ctx).Fault != ""
}

type diskTested struct {
	light
	common
	a     *Agent
	fault starling.NodeFault
}

func (e diskTested) apply() {
	e.a.diskFault = e.fault
	e.a.each((*app).publish)
}
