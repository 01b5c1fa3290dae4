package appstate

import (
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Phase says what the machine is doing with the app's processes. Saves, downloads and image checks overlap with any phase.
type Phase string

// The phases.
const (
	Restoring      Phase = "restoring"        // the recorded release is being adopted or started
	RestoreFailed  Phase = "restore failed"   // and its processes may be running, so nothing else may start
	StartFailed    Phase = "start failed"     // the recorded release was down and cannot be started, so another may replace it
	Idle           Phase = "idle"             // the recorded release runs, if there is one
	Switching      Phase = "switching"        // a release is being activated or stopped
	WaitingForDisk Phase = "waiting for disk" // nothing runs, and the last activation found the disk full
	Deleting       Phase = "deleting"         // the app's files are being removed, or are gone
	Suspended      Phase = "suspended"        // the agent has an internal error, and leaves the app as it is
)

// State is one app on one machine. It is not safe for concurrent use.
type State struct {
	node      starling.Node
	rec       Record
	placement placement
	observed  Observation

	// These determine the Phase.
	restoration restoration
	operation   *Target        // in progress
	noSpace     *Problem       // why the last activation is to be repeated
	purging     *starling.Goal // the deletion for which the files are removed
	suspension  *suspension

	// Goals other than the accepted one. They are not saved.
	baseline  baseline
	revert    *Target        // a revert that a newer goal has replaced
	successor *starling.Goal // of a new app that waits for the deletion of this one
	offered   *starling.Goal // while it is being accepted

	saving       saving
	verification verification
	download     *download
	image        imageCheck
	removing     map[starling.Digest]bool
	attempts     attempts
	history      blame.History
	runs         runs
	leftovers    bool                // see Switched
	rejected     starling.Generation // of a running release that a revert or rollback could not replace
	timerSet     bool
	mayStage     bool // see StagingAllowed

	now     time.Time
	effects []Effect // if a step panics, the next one returns them
}

// restoration says whether the processes match the record.
type restoration struct {
	phase   Phase    // Restoring, RestoreFailed, StartFailed, or Idle once they match
	problem *Problem // of the last attempt
}

// New returns the state of an app at the start of an agent. unsaved says that rec differs from the record on disk.
func New(rec Record, node starling.Node, unsaved bool) *State {
	s := &State{node: node, rec: rec.clone(), restoration: restoration{phase: Restoring}, removing: map[starling.Digest]bool{}}
	s.place()
	if unsaved {
		s.recordChanged()
	}
	return s
}

// Observe sets the measurements that later decisions and reports use. A change of them alone starts nothing.
func (s *State) Observe(o Observation) { s.observed = o }

// Step applies an event, and returns what to do.
func (s *State) Step(now time.Time, ev Event) []Effect {
	s.now = now
	if ev.apply(s) {
		s.reconcile()
		s.save()
		s.updateHistory()
		s.emit(Publish{})
	} else if s.updateHistory() && s.Managed() {
		s.emit(Publish{})
	}
	effects := s.effects
	s.effects = nil
	return effects
}

// reconcile starts all work that is due. It is idempotent.
func (s *State) reconcile() {
	s.runs.seen = len(s.observed.Runs) > 0
	if s.rec.Goal == nil && s.suspension == nil { // there may be a staged build
		s.steerDownload()
		s.removeSurplus()
	}
	if !s.Managed() || !s.verifyGoal() {
		return
	}
	s.steerDownload()
	s.steerImageCheck()
	s.steerProcesses()
	s.noteRejection()
	s.removeSurplus()
	s.purgeIfDeleted()
}

// Phase returns the current phase.
func (s *State) Phase() Phase {
	switch {
	case s.suspension != nil:
		return Suspended
	case s.purging != nil:
		return Deleting
	case s.operation != nil && s.operation.Reason == Recorded:
		return Restoring
	case s.operation != nil:
		return Switching
	case s.noSpace != nil && s.timerSet:
		return WaitingForDisk
	}
	return s.restoration.phase
}

// Record returns the current record, which may not be saved yet. The caller must not modify it.
func (s *State) Record() *Record { return &s.rec }

// Managed reports whether the machine has a goal and works towards it.
func (s *State) Managed() bool { return s.rec.Goal != nil && s.suspension == nil && s.purging == nil }

// Restored reports whether the recorded release has been adopted or started.
func (s *State) Restored() bool { return s.restoration.phase == Idle }

func (s *State) emit(e Effect) { s.effects = append(s.effects, e) }

func (s *State) logInfo(message string, args ...any) { s.emit(Log{Info, message, args}) }

func (s *State) logError(message string, args ...any) { s.emit(Log{Error, message, args}) }

// retryDelay follows a failure of the machine's disk, or of a restore.
const retryDelay = 2 * time.Second

func (s *State) retryLater() {
	if !s.timerSet {
		s.timerSet = true
		s.emit(SetTimer{retryDelay})
	}
}

func (TimerFired) apply(s *State) bool {
	s.timerSet, s.saving.retryDue = false, true
	return true
}

func (Reconcile) apply(*State) bool { return true }
