package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// DiskLeader takes a worker's disk reports; *rpc.Client satisfies it.
type DiskLeader interface {
	ReportWorkerDisk(ctx context.Context, report rpc.WorkerDisk) (rpc.WorkerDiskResponse, error)
}

// reportDisks reports the disk and removes the files of deleted apps, until ctx ends.
func (w *Worker) reportDisks(ctx context.Context) {
	adopted, warned := false, false
	for {
		var err error
		if !adopted {
			err = w.adoptMirrors(ctx)
			adopted = err == nil
		}
		err = errors.Join(err, w.removeDeleted(ctx))
		switch {
		case err == nil:
			warned = false
		case warned, ctx.Err() != nil, errors.Is(err, starling.ErrUnavailable):
			w.log.Debug("cannot remove the files of deleted apps", "err", err)
		default:
			w.log.Warn("cannot remove the files of deleted apps", "err", err)
			warned = true
		}
		if retry.Sleep(ctx, rpc.WorkerDiskEvery) != nil {
			return
		}
	}
}

// reportDisk adds the result of the self-test to a report, and sends it.
func (w *Worker) reportDisk(ctx context.Context, report rpc.WorkerDisk) (rpc.WorkerDiskResponse, error) {
	err := w.testForBuilds(ctx)
	report.SelfTest = faultOf(err)
	report.Dockerfiles = w.dockerfileSupport()
	if low, ok := errors.AsType[*diskLowError](err); ok {
		report.Full = fmt.Sprintf("%d MiB free, %d MiB must stay free", low.free>>20, low.floor>>20)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return w.cfg.Disk.ReportWorkerDisk(ctx, report)
}
