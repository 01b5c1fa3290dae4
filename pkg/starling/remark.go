package starling

import (
	"cmp"
	"fmt"
	"slices"
)

// Bounds of remarks.
const (
	MaxRemarkBytes  = 600
	MaxRemarkCauses = 4 // in a merged report
)

// CauseCheckPending is the cause of a remark that quotes the error of a new release's health check, before its deadline.
const CauseCheckPending Cause = "check_pending"

// Remark says what an activating machine is waiting for. It is only displayed, and never counts as a failure.
type Remark struct {
	Cause Cause  `json:"cause"`
	Text  string `json:"text"`
}

// RemarkGroup counts the machines whose remarks have one cause, and quotes the first by region and name.
type RemarkGroup struct {
	Cause    Cause  `json:"cause"`
	Machines int    `json:"machines"`
	Region   string `json:"region"`
	Node     string `json:"node"`
	Text     string `json:"text"`
}

func (g RemarkGroup) String() string {
	if g.Machines > 1 {
		return fmt.Sprintf("%s/%s and %d more: %s", g.Region, g.Node, g.Machines-1, g.Text)
	}
	return fmt.Sprintf("%s/%s: %s", g.Region, g.Node, g.Text)
}

// AddRemarks merges the groups of disjoint machines, and returns the first MaxRemarkCauses by cause. It modifies neither argument.
func AddRemarks(groups []RemarkGroup, more ...RemarkGroup) []RemarkGroup {
	all := slices.Concat(groups, more)
	slices.SortFunc(all, func(a, b RemarkGroup) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	out := all[:0]
	for _, g := range all {
		if n := len(out); n > 0 && out[n-1].Cause == g.Cause {
			out[n-1].Machines += g.Machines
		} else if n < MaxRemarkCauses {
			out = append(out, g)
		}
	}
	return out
}
