package raftfsm

import "time"

// refoundSlack is how long a new region may take to catch up with the takeover of its predecessor.
const refoundSlack = 24 * time.Hour

// Refounded reports whether new servers have founded a region again since it was taken over. Their log starts at an
// index derived from the time, whereas a restore in a running region adds only one IndexStep.
func (v View) Refounded(region string) bool {
	tk, ok := v.Takeover(region)
	if !ok {
		return false
	}
	index := v.MirrorIndex(region)
	if region == v.Region() {
		index = v.Index()
	}
	return index/IndexStep > tk.Mirror/IndexStep && index >= lostState(region, 0, 0, tk.At.Add(-refoundSlack)).Index()
}
