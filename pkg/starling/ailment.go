package starling

import (
	"cmp"
	"slices"
	"time"
)

// MaxAilments bounds the ailments that one region tells others.
const MaxAilments = 256

// Ailing are machines on which a release was well and is not any more, but has not been given up.
type Ailing struct {
	Machines int             `json:"machines"`
	Samples  []FailureSample `json:"samples,omitempty"` // MaxFailureSamples at most
}

// Add merges those of disjoint sets of machines; nil: there are none.
func (a *Ailing) Add(o *Ailing) *Ailing {
	switch {
	case a == nil:
		return o
	case o == nil:
		return a
	}
	return &Ailing{a.Machines + o.Machines, firstSamples(a.Samples, o.Samples)}
}

// firstSamples keeps the first few by region and name, so that the same ones are named each time.
func firstSamples(a, b []FailureSample) []FailureSample {
	s := slices.Concat(a, b)
	slices.SortFunc(s, func(a, b FailureSample) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return s[:min(len(s), MaxFailureSamples)]
}

// Ailment is an app that is not well on machines of one region, though its deployment went well
// there: its release crashes, fails its check, or was given up.
type Ailment struct {
	App        string          `json:"app"`
	Region     string          `json:"region"`
	Deployment string          `json:"deployment"` // whose release is in force
	Generation Generation      `json:"generation"`
	Artifact   Digest          `json:"artifact,omitzero"`
	Machines   int             `json:"machines"`          // that are not well
	Targets    int             `json:"targets"`           // that are to run it
	Since      time.Time       `json:"since"`             // by the clock of the region's leader, which may have seen it later than it began
	Samples    []FailureSample `json:"samples,omitempty"` // some of the machines, with the reason
}
