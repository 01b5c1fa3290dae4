package blame

import "github.com/starlingdeploy/starling/pkg/starling"

// Checks are the results of work that does not involve the new release.
type Checks struct {
	Disk          starling.NodeFault
	PreviousFails bool
}

// Finding is a fault of the machine. The zero value means that the release is at fault.
type Finding struct {
	Fault      starling.NodeFault `json:"fault,omitempty"`
	AfterStart bool               `json:"after_start,omitempty"` // see starling.FaultGroup
}

// Starts records the checks that passed at some start of one release. The release may have caused their later failure.
type Starts struct {
	DiskWorked     bool `json:"disk_worked,omitempty"`
	PreviousWorked bool `json:"previous_worked,omitempty"`
}

// Started records that a hook or program of the release has run after these checks.
func (h *Starts) Started(before Checks) {
	h.DiskWorked = h.DiskWorked || before.Disk == ""
	h.PreviousWorked = h.PreviousWorked || !before.PreviousFails
}

// IgnoresBroken reports whether an app disregards failures on machines that fail their self-test.
func IgnoresBroken(spec *starling.DeploySpec) bool {
	return spec.Strategy.MaxFailed == starling.MaxFailedAuto
}

// Diagnose returns the machine's fault, given the checks that fail.
func (h Starts) Diagnose(failing Checks, spec *starling.DeploySpec) Finding {
	switch filled := failing.Disk == starling.FaultDiskFull && h.DiskWorked && !IgnoresBroken(spec); {
	case filled && failing.PreviousFails && !h.PreviousWorked:
		return Finding{Fault: starling.FaultPreviousRelease}
	case filled:
		return Finding{} // probably by the release
	case failing.Disk != "":
		return Finding{failing.Disk, h.DiskWorked}
	case failing.PreviousFails:
		return Finding{starling.FaultPreviousRelease, h.PreviousWorked}
	}
	return Finding{}
}
