package starling

import "time"

// AppTime is the part of a deployment's duration that the app's own settings cause, in milliseconds.
type AppTime struct {
	CommandMS int64 `json:"command_ms,omitempty"` // the build command, in the attempt that gave the artifact
	Windows
}

// Windows holds totals for the roll-out steps that ended without manual intervention.
type Windows struct {
	WindowsMS int64 `json:"windows_ms,omitempty"` // health windows and bakes
	Healthy   int   `json:"healthy,omitempty"`    // machines, after the last of these steps
}

// Overhead splits the time of a deployment that has succeeded, in milliseconds. The parts add up to Timings.TotalMS.
type Overhead struct {
	// OverheadMS is the remainder. It includes queueing, git, transfers, hooks, pauses, and starting and stopping releases.
	OverheadMS int64 `json:"overhead_ms"`
	CommandMS  int64 `json:"command_ms"`  // the build command
	WindowsMS  int64 `json:"windows_ms"`  // health windows and bakes
	ApprovalMS int64 `json:"approval_ms"` // waiting for approval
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

// SettleTime is how long a process without a health check must run to count as healthy.
const SettleTime = time.Second

// HealthWindow returns how long a release must stay healthy before its machine counts as healthy: the maximum over its
// processes.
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
