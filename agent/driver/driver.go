package driver

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Driver runs the releases of one app. The agent calls one method at a time.
type Driver interface {
	// Start starts a release while no other one runs. The Instance is nil if there is nothing to supervise.
	Start(ctx context.Context, spec *Spec) (Instance, error)
	// Adopt takes over what an earlier agent left of an accepted release, and starts what is missing.
	// It finishes or undoes a switch that was interrupted, so that only this release runs.
	Adopt(ctx context.Context, spec *Spec) (Instance, error)
	// Replace starts a release beside old, gives it the traffic once it is healthy, and stops old.
	// Unless it returns an Instance, old is still the running release. ErrStopFirst asks for StopFor and Start instead.
	Replace(ctx context.Context, old Instance, spec *Spec, h Handover) (Instance, error)
	// Exec runs a hook in the release's environment, and returns when it has ended.
	Exec(ctx context.Context, spec *Spec, hook Hook) error
	// Cleanup ends processes that a stopped release has left behind, except those of the trees in spare.
	Cleanup(d *starling.DeploySpec, spare ...uint64) error
}

// Handover is the agent's part in a switch with overlap. The methods are listed in the order in which Replace usually
// calls them. After an error of any but Demote, Replace undoes the switch, unless KeepsNext forbids that.
type Handover interface {
	// AfterTrial may delay the switch to a release that is healthy. It is not called with Spec.Reverts.
	AfterTrial(ctx context.Context) error
	// BeforeStop precedes the stop of processes that cannot overlap. serving is set if any of them has clients.
	BeforeStop(ctx context.Context, serving bool) error
	// Promote moves the link "current" to the new release, before that gets clients.
	Promote() error
	// BeforeClientsMove is called before the new release gets clients.
	BeforeClientsMove()
	// Commit is called when the new release has the clients, before the previous one is stopped.
	// After it has succeeded, the switch is never undone.
	Commit(ctx context.Context) error
	// Switched announces the new release before Replace returns, because the previous one may drain for long.
	Switched(Conditions)

	// KeepsNext reports whether ctx has ended in a way that must not move the clients back. Replace then returns the
	// new release together with the error.
	KeepsNext(ctx context.Context) bool
	// Demote moves the link "current" back when the switch is undone, even if Promote was not called.
	Demote() error
}

// Instance is a running release. It is on trial until Keep, unless Spec.Accepted is set.
type Instance interface {
	// AwaitTrial returns nil once the release is healthy.
	AwaitTrial(ctx context.Context) error
	// Keep ends the trial. It fails if the release has exited since AwaitTrial.
	Keep() error
	// AwaitUp waits until an accepted release is healthy.
	AwaitUp(ctx context.Context) error
	// Conditions returns a view of the processes that it has now.
	Conditions() Conditions
	// UID returns the user that the release runs as, or -1 if that is not known.
	UID() int
	// Drain turns new clients away, and waits for requests in progress up to running's drain timeout. Stop or Leave must follow.
	Drain(ctx context.Context, running *starling.DeploySpec)
	// Stop stops the release and closes its ports.
	Stop()
	// StopFor drains the release as running says, and stops it. Where possible, new connections wait
	// for the release of next, which the caller is about to start. next may be nil.
	StopFor(ctx context.Context, running, next *starling.DeploySpec)
	// Leave ends the supervision because the agent exits. The release keeps running if it can.
	Leave()
}

// Conditions reports the health of a release's processes. It is safe for concurrent use, even while the Instance is being replaced.
type Conditions interface {
	// Status returns the condition of the least healthy part, and the reason or a remark.
	Status() (Condition, string)
	// Problem is Status, with the reason as fields.
	Problem() (Condition, starling.Failure)
	// Cause returns the code of that reason, or "".
	Cause() starling.Cause
	// PartCondition returns the condition of one part.
	PartCondition(name string) Condition
	// PartRecovers reports whether a part passes its check again, and is not healthy yet.
	PartRecovers(name string) bool
}

var (
	// ErrStopFirst says that a release cannot run beside the previous one. The error that wraps it says why.
	ErrStopFirst = errors.New("the previous release has to stop first")
	// ErrNotRunning is joined to an error of Adopt if no process of the release was found.
	ErrNotRunning = errors.New("the release is not running")
)

// Interruptible is an Instance that can be accepted without the rest of its trial.
type Interruptible interface {
	// KeepIfPassing is Keep if all processes have passed a health check. It reports whether they were kept.
	KeepIfPassing() bool
}
