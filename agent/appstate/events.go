package appstate

import (
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Event is an input of State.Step.
type Event interface {
	// apply updates the state, and reports whether work may have become due.
	apply(*State) bool
}

// Events from outside.
type (
	// Reconcile asks for the work that is due: at the start, and after DownloadDeferred.
	Reconcile struct{}
	// Tick comes about once a second.
	Tick struct{}
	// Offered brings the app's goal from the servers. It may be repeated or outdated.
	Offered struct {
		Goal      *starling.Goal
		Standing  Standing
		DataSince starling.Generation // the deletion that left data behind; needed only while there is no goal
	}
	// Standing says whether the machine is in service. A drain is passed before the goals that came with it, and its end
	// after them, so that no outdated release starts.
	Standing struct {
		Drained  bool // it is to run nothing
		Evicted  bool // that includes apps which survived a drain of the first release
		Cordoned bool // it keeps what it runs
	}
	// Retagged brings the machine's new tags.
	Retagged struct{ Tags map[string]string }
	// ReleaseLost says that a complete release has disappeared from the disk.
	ReleaseLost struct{ Artifact starling.Digest }
	// Panicked suspends the app until its next generation.
	Panicked struct{ Reason string }
	// LoadFailed suspends the app until the agent restarts.
	LoadFailed struct{ Reason string }
)

// Events that answer effects. A nil Problem means success.
type (
	// Saved answers Save.
	Saved struct{ Problem *Problem }
	// Verified answers Verify.
	Verified struct{ Problem *Problem }
	// DownloadDeferred answers a Download that has not started, because another app is fetching the artifact.
	DownloadDeferred struct{}
	// Downloaded brings the final result of a Download. DownloadEnded follows.
	Downloaded struct{ Problem *Problem }
	// DownloadEnded says that a finished or cancelled Download no longer uses its files.
	DownloadEnded struct{}
	// ImageChecked answers CheckImage.
	ImageChecked struct {
		Problem     *Problem
		Interrupted bool // it was cancelled, or the release was lost meanwhile
	}
	// Restored answers Restore.
	Restored struct {
		Problem    *Problem
		NotRunning bool // with a Problem: no process of the release exists
		Abandoned  bool // without one: nothing runs, and another attempt would not help
	}
	// Switched answers Activate and Stop.
	Switched struct {
		Running       *starling.Goal // the release that is now current; nil: none
		Problem       *Problem
		Leftovers     *Problem // a Stop has ended the processes, but could not remove their files
		Interrupted   bool     // with a Problem: the release has neither failed nor succeeded
		Started       bool     // a hook or program of the release may have run
		StoppedFirst  bool     // the previous release was stopped for it
		Before, After blame.Checks
	}
	// Removed answers Remove.
	Removed struct {
		Artifact starling.Digest
		Problem  *Problem
	}
	// Purged answers Purge.
	Purged struct{ Problem *Problem }
	// TimerFired answers SetTimer.
	TimerFired struct{}
)

// Problem describes an error.
type Problem struct {
	Text  string
	Parts starling.ReasonParts // of Text
	Cause starling.Cause       // the code of Text, if any
	Disk  starling.NodeFault   // the fault of the disk that the error shows, if any
	Errno string               // of a full disk; unlike Text, it names no file, so it stays the same between retries
}

func (p *Problem) text() string {
	if p == nil {
		return ""
	}
	return p.Text
}

func (p *Problem) failure() starling.Failure {
	if p == nil {
		return starling.Failure{}
	}
	return starling.FailureOf(p.Text, p.Parts)
}

func (p *Problem) disk() starling.NodeFault {
	if p == nil {
		return ""
	}
	return p.Disk
}

func (p *Problem) diskFull() bool { return p.disk() == starling.FaultDiskFull }

// Health is the condition of a release's processes.
type Health int

// The conditions.
const (
	NoProcess Health = iota // nothing runs, or the release has only files
	Up
	Down  // unhealthy, but may recover
	Ended // will not be restarted
)

// Observation holds the caller's current measurements.
type Observation struct {
	Health   Health               // of the release that has the clients
	Remark   string               // on Health
	Parts    starling.ReasonParts // of Remark
	Cause    starling.Cause       // the code of Remark, if any
	Disk     starling.NodeFault
	Download *Problem          // of the last attempt, which the download retries itself
	Runs     []starling.Digest // the releases in which scheduled jobs are running

	HostStopping bool // the machine is shutting down, which may stop the app first
}

func (o *Observation) failure() starling.Failure { return starling.FailureOf(o.Remark, o.Parts) }
