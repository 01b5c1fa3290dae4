package selftest

import (
	"cmp"
	"errors"
	"syscall"
)

// Shortage is a resource that a node lacks. It explains a starling.NodeFault to people, and no decision reads it.
type Shortage string

// The shortages.
const (
	NoInodes      Shortage = "no_inodes"
	NoQuota       Shortage = "no_quota"
	NoDescriptors Shortage = "no_descriptors"
	NoProcesses   Shortage = "no_processes"
)

var errNoInodes = errors.New("no free inodes")

// Describe returns the node's problem and its remedy, as text. Both are empty for an unknown shortage.
func (s Shortage) Describe() (text, hint string) {
	switch s {
	case NoInodes:
		return "run out of inodes", "the disk counts as full despite free space: see `df -i`, and delete files that are not needed"
	case NoQuota:
		return "used up the disk quota", "raise the quota on the agent's data directory, or delete files"
	case NoDescriptors:
		return "run out of file descriptors", "raise LimitNOFILE of the agent's service, or fs.file-max"
	case NoProcesses:
		return "reached the limit of processes", "stop processes that are not needed, or raise TasksMax of the agent's service"
	}
	return "", ""
}

// ShortageOf returns the shortage that the error of a test indicates, or "".
func ShortageOf(err error) Shortage {
	switch {
	case errors.Is(err, errNoInodes):
		return NoInodes
	case errors.Is(err, syscall.EDQUOT):
		return NoQuota
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return NoDescriptors
	case errors.Is(err, syscall.EAGAIN): // as from fork
		return NoProcesses
	}
	return ""
}

// NewHost returns a test of this process and its data directory. Pass the result's error to ShortageOf.
func NewHost(dataDir string) *Disk {
	return &Disk{write: func() error { return cmp.Or(checkLimits(dataDir), tryWrite(dataDir)) }}
}
