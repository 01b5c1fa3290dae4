package control

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// retrial is a wave whose only canary has broken after the release started there.
type retrial struct {
	wave  int
	until time.Time // the wave does not end before
}

// inRetrial reports whether the machine that replaces a broken canary must be observed for longer.
func (c *Deciding) inRetrial() bool {
	r, known := c.decider.retrials[c.Dep.ID]
	if known = known && r.wave == c.Dep.Wave; !known && c.exclusion().Retrial {
		length := min(blame.RetrialFactor*c.Obs.since(c.Dep.WaveAt), c.Dep.Deadline.Sub(c.Obs.Now)/2)
		r, known = retrial{c.Dep.Wave, c.Obs.Now.Add(length)}, true
		c.decider.retrials[c.Dep.ID] = r
		delete(c.decider.analyses, c.Dep.ID) // the replacement gets a whole traffic analysis
	}
	return known && c.Obs.Now.Before(r.until)
}

func (c *Deciding) whyRetrial() []string {
	if _, more := c.Dep.NextStep(); !more || c.Dep.Phase != starling.PhaseRollingOut || c.Dep.Wave > 0 || !c.exclusion().Struck {
		return nil
	}
	return []string{fmt.Sprintf("A machine broke after the release started there. If it was the only one of %s, its replacement is observed "+
		"for twice as long as that took.", c.Dep.StepText())}
}

// workingReport is report without the machines whose health proves nothing, because their disks have filled.
func (c *Deciding) workingReport(region string) (Report, bool) {
	r, ok := c.report(region)
	if full, _ := c.fullReport(region); ok && len(full.Faults) > 0 && c.exclusion().Struck {
		r.Counts = blame.WithoutFilled(r.Counts, full.Faults)
	}
	return r, ok
}
