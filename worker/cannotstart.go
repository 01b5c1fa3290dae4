package worker

import (
	"context"
	"errors"
	"syscall"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CanWait reports whether New has failed for a reason that an operator can remove while this process runs.
// New may then be called again.
func CanWait(err error) bool { return DiskFull(err) || errors.Is(err, errNoSandbox) }

// ReportCannotStart tells the leader why New has failed, with an error for which CanWait is true.
func ReportCannotStart(ctx context.Context, leader DiskLeader, cause error) error {
	report := rpc.WorkerDisk{Full: "no space left to start"}
	if !DiskFull(cause) {
		report = rpc.WorkerDisk{SelfTest: faultOf(&brokenError{starling.FaultCannotBuild, cause}), Dockerfiles: rpc.DockerfileSupportOf(cause.Error())}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := leader.ReportWorkerDisk(ctx, report)
	return err
}

// DiskFull reports whether err is due to a full disk or quota.
func DiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
