// Package diagnosis decides whether a machine or a release is at fault. It does no I/O and reads no clock.
package diagnosis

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

// History records the checks that passed at some start of one release. The release may have caused their later failure.
type History struct {
	DiskWorked     bool `json:"disk_worked,omitempty"`
	PreviousWorked bool `json:"previous_worked,omitempty"`
}

// Started records that a hook or program of the release has run after these checks.
func (h *History) Started(before Checks) {
	h.DiskWorked = h.DiskWorked || before.Disk == ""
	h.PreviousWorked = h.PreviousWorked || !before.PreviousFails
}

// Diagnose returns the machine's fault, given the checks that fail.
func (h History) Diagnose(failing Checks) Finding {
	switch filled := failing.Disk == starling.FaultDiskFull && h.DiskWorked; {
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
