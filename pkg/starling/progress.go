package starling

import "slices"

// progressSteps is how finely a Progress tells how far machines are: in twentieths.
const progressSteps = 20

// Progress counts machines by how much of an artifact they hold: place i those that hold
// i twentieths at least and less than i+1, the last one those that hold it all. It is nil
// or has progressSteps+1 places.
type Progress []int

// Count adds a machine that holds done of total chunks.
func (p *Progress) Count(done, total int) {
	if *p == nil {
		*p = make(Progress, progressSteps+1)
	}
	i := 0
	if total > 0 {
		i = min(progressSteps, max(0, done)*progressSteps/total)
	}
	(*p)[i]++
}

// Add merges the counts of disjoint sets of machines.
func (p Progress) Add(o Progress) Progress {
	if p.wrong() {
		p = nil
	}
	if o.wrong() {
		return p
	}
	if p == nil {
		return slices.Clone(o)
	}
	out := slices.Clone(p)
	for i := range o {
		out[i] += o[i]
	}
	return out
}

func (p Progress) wrong() bool { return len(p) != 0 && len(p) != progressSteps+1 }

// FleetProgress is how far the machines of a region are with a deployment.
type FleetProgress struct {
	Region   string     `json:"region"`
	Progress Progress   `json:"progress"`
	FetchMS  *Quantiles `json:"fetch_ms,omitempty"` // of the machines that hold the artifact
}

// CellProgress is how one cell stands with a deployment.
type CellProgress struct {
	Region   string `json:"region"`
	Cell     string `json:"cell"`
	Zone     string `json:"zone,omitempty"`
	Machines int    `json:"machines"` // that belong to it
	Alive    int    `json:"alive"`    // that a report shows
	// Speakers are the machines that report for it, more than one while it is in parts.
	Speakers []string   `json:"speakers,omitempty"`
	SilentMS int64      `json:"silent_ms"` // since its last report; -1: none under this leader
	Counts   Counts     `json:"counts"`
	Progress Progress   `json:"progress,omitempty"`
	FetchMS  *Quantiles `json:"fetch_ms,omitempty"` // of the machines that hold the artifact
}
