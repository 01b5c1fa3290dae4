package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// checkNamed bounds the machines that the counts of a region, or of a part of it, name.
func checkNamed(c *starling.Counts, region string) {
	c.Distrusted = slices.DeleteFunc(c.Distrusted[:min(len(c.Distrusted), starling.MaxAccusedSamples)], func(a starling.Accused) bool {
		return starling.CheckName("distrusted", a.Node) != nil || starling.CheckName("by", a.By) != nil || a.Accusers < 1
	})
	for i := range c.Distrusted {
		a := &c.Distrusted[i]
		d, _ := starling.Distrust{Reason: a.Reason}.Plain()
		a.Region, a.Reason = region, d.Reason
	}
	c.Slowest = slices.DeleteFunc(c.Slowest[:min(len(c.Slowest), starling.MaxSlowestMachines)], func(m starling.SlowMachine) bool {
		return starling.CheckName("slowest", m.Node) != nil || m.FetchMS < 0 || m.Bound != "" && !m.Bound.Valid()
	})
	for i := range c.Slowest {
		c.Slowest[i].Region = region
	}
	c.AbsentSamples = slices.DeleteFunc(c.AbsentSamples[:min(len(c.AbsentSamples), starling.MaxAbsentSamples)], func(m starling.MachineName) bool {
		return starling.CheckName("absent", m.Node) != nil
	})
	for i := range c.AbsentSamples {
		c.AbsentSamples[i].Region = region
	}
}
