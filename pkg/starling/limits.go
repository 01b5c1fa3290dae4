package starling

import (
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Limits bounds the resources that a release may use on a machine. A zero field means no limit.
type Limits struct {
	MemoryMB  int64   `json:"memory_mb,omitempty"`  // in MiB
	CPU       float64 `json:"cpu,omitempty"`        // in cores
	OpenFiles int     `json:"open_files,omitempty"` // of each process
}

// Valid ranges of the fields of Limits.
const (
	MinMemoryMB  = 16
	MaxMemoryMB  = 1 << 30
	MinCPU       = 0.01
	MaxCPU       = 4096
	MinOpenFiles = 16
	MaxOpenFiles = 1 << 30
)

// OwnUser is reported in place of a user name if the machine runs the app as a dedicated user.
const OwnUser = "its own"

// MaxUsers bounds the distinct users that AddUsers counts.
const MaxUsers = 8

// AddUsers merges counts of machines by the user that they run an app as. What is beyond MaxUsers is left out.
func AddUsers(a, b map[string]int) map[string]int {
	if len(b) == 0 {
		return a
	}
	out := maps.Clone(a)
	if out == nil {
		out = map[string]int{}
	}
	for _, user := range slices.Sorted(maps.Keys(b)) {
		if _, known := out[user]; b[user] > 0 && (known || len(out) < MaxUsers) {
			out[user] += b[user]
		}
	}
	return out
}

// userRE matches a Unix user name.
var userRE = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_.-]{0,31}$`)

// LimitsOrNone returns the limits, all zero where the spec has none.
func (d *DeploySpec) LimitsOrNone() Limits {
	if d.Limits == nil {
		return Limits{}
	}
	return *d.Limits
}

// validateLimits checks the release's user and resource limits.
func (d *DeploySpec) validateLimits() error {
	l := d.LimitsOrNone()
	switch {
	case d.User != "" && !userRE().MatchString(d.User):
		return Invalidf("deploy.user", "%.40q: want a user name on the machines, e.g. web", d.User)
	case d.SystemdUnit != "" && (d.User != "" || d.Limits != nil):
		return Invalidf("deploy.systemd_unit", "user and limits belong in the systemd unit: remove them")
	case d.Limits != nil && !d.Supervised():
		return Invalidf("deploy.limits", "limits only apply to a child process of the agent, but run is not set")
	case l.MemoryMB != 0 && (l.MemoryMB < MinMemoryMB || l.MemoryMB > MaxMemoryMB):
		return Invalidf("deploy.limits.memory_mb", "%d is not between %d and %d", l.MemoryMB, MinMemoryMB, MaxMemoryMB)
	case l.CPU != 0 && !(l.CPU >= MinCPU && l.CPU <= MaxCPU): // also rejects NaN
		return Invalidf("deploy.limits.cpu", "%g is not between %g and %d cores", l.CPU, MinCPU, MaxCPU)
	case l.OpenFiles != 0 && (l.OpenFiles < MinOpenFiles || l.OpenFiles > MaxOpenFiles):
		return Invalidf("deploy.limits.open_files", "%d is not between %d and %d", l.OpenFiles, MinOpenFiles, MaxOpenFiles)
	}
	return nil
}
