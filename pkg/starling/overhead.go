package starling

import "time"

// AppTime is the part of a deployment's time that its app has asked for, in milliseconds.
type AppTime struct {
	CommandMS int64 `json:"command_ms,omitempty"` // the build command, in the attempt that gave the artifact
	Windows
}

// Windows sums up the steps of a roll-out that have ended by themselves.
type Windows struct {
	WindowsMS int64 `json:"windows_ms,omitempty"` // health windows and bakes
	Healthy   int   `json:"healthy,omitempty"`    // machines, after the last of these steps
}

// Overhead splits the time of a deployment that has succeeded, in milliseconds. The parts add up to Timings.TotalMS.
type Overhead struct {
	// OverheadMS is all that the other parts are not: also the queue, git, moving bytes, hooks, pauses, and the time
	// that releases take to start and stop.
	OverheadMS int64 `json:"overhead_ms"`
	CommandMS  int64 `json:"command_ms"`  // the build command
	WindowsMS  int64 `json:"windows_ms"`  // health windows and bakes
	ApprovalMS int64 `json:"approval_ms"` // waiting for it
}

// Overhead returns nil unless d has succeeded on some machine, with a worker and a leader that measure AppTime.
func (d *Deployment) Overhead() *Overhead {
	t, own := &d.Timings, &d.AppTime
	if d.Phase != PhaseSucceeded || own.Healthy == 0 || d.Attempt > 0 && own.CommandMS == 0 {
		return nil
	}
	o := &Overhead{CommandMS: min(own.CommandMS, t.BuildMS), WindowsMS: min(own.WindowsMS, t.RolloutMS)}
	if d.Approval != nil {
		o.ApprovalMS = max(0, t.TotalMS-t.QueuedMS-t.BuildMS-t.ReplicateMS-t.StageMS-t.RolloutMS)
	}
	o.OverheadMS = t.TotalMS - o.CommandMS - o.WindowsMS - o.ApprovalMS
	return o
}

// HealthWindow returns for how long the app wants a release to do well before its machine counts as healthy: the
// longest that any of its processes asks for.
func (d *DeploySpec) HealthWindow() time.Duration {
	var longest Duration
	if d.Health != nil || d.Supervised() || d.SystemdUnit != "" {
		longest = d.Strategy.MinHealthyTime
	}
	for _, p := range d.Parts() {
		if h := p.Deploy.Health; h != nil {
			longest = max(longest, h.HealthyAfter)
		}
	}
	return longest.D()
}
