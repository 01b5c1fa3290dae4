package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A condition must hold before a deployment takes its next step. It reads the state, the reports and the timers, and
// changes nothing, so that a query can evaluate it as the leader does.
//
// To add one, write a method of Deciding that returns pass, waitFor or fail, and put it into a list below.
type condition func(*Deciding) outcome

// conditions lists those of the deployment's phase. The leader acts on the first that does not pass, so a wait postpones
// the failures that follow it in the list. Screens show all waits, in this order.
func (c *Deciding) conditions() []condition {
	type d = Deciding
	switch phase := c.Dep.Phase; {
	case c.Dep.Order == starling.OrderCatchUp:
		return []condition{(*d).notPaused, (*d).missedHooksEnded, (*d).regionSwitched}
	case phase == starling.PhaseQueued:
		return []condition{(*d).notPaused, (*d).notPassed, (*d).firstOfApp, (*d).hasWorker, (*d).revertSeen}
	case phase == starling.PhaseBuilding:
		return []condition{(*d).notPaused, (*d).built}
	case phase == starling.PhaseReplicating && c.Dep.IsBuild():
		return []condition{(*d).placedEverywhere}
	case phase == starling.PhaseReplicating:
		return []condition{(*d).notRejected, (*d).notPaused, (*d).noUpgradeFailed, (*d).hasTargets, (*d).gateOpen, (*d).membersUpgraded}
	case phase == starling.PhaseStaging && c.Dep.IsBuild():
		return []condition{(*d).hasTargets, (*d).buildStaged, (*d).fewFailedToStage}
	case phase == starling.PhaseStaging:
		return []condition{
			(*d).fewBroken, (*d).notPaused,
			(*d).fewFailed, (*d).hasTargets, (*d).keepsAMachine, (*d).progressing,
			(*d).hasLiveTarget, (*d).machinesStaged, (*d).firstWaveNotFrozen,
		}
	case phase == starling.PhaseAwaitingApproval:
		return []condition{(*d).notPaused, (*d).notFrozen, (*d).approved}
	case phase == starling.PhaseRollingOut:
		return []condition{
			(*d).fewBroken, (*d).harmlessWhilePaused, (*d).notPaused, (*d).rollbackDecided,
			(*d).fewFailed, (*d).hasTargets, (*d).someHealthy, (*d).harmless, (*d).progressing,
			(*d).regionsCaughtUp, (*d).hooksEnded, (*d).hasLiveTarget, (*d).machinesSettled, (*d).waveProven, (*d).stragglersArrived,
			(*d).baked, (*d).metricsPassed, (*d).notFrozen,
		}
	}
	return nil
}

// outcome is the result of a condition. The zero value passes.
type outcome struct {
	waits []wait
	phase starling.Phase // in which the deployment must end; empty unless it has failed
	why   ending
}

// wait is a starling.Wait with its other wordings.
type wait struct {
	starling.Wait
	missed  string                      // in waits_for and in the reason of a missed deadline; empty: Text
	explain func(*AnswerInput) []string // sentences for `starling why`; nil: one that is made of Text and Command
}

func pass() outcome                 { return outcome{} }
func waitFor(waits ...wait) outcome { return outcome{waits: waits} }
func fail(why ending) outcome       { return outcome{phase: starling.PhaseFailed, why: why} }

// failIf fails unless why is the zero value.
func failIf(why ending) outcome {
	if why.reason == "" {
		return pass()
	}
	return fail(why)
}

// decide acts on the first condition that does not pass, and takes the next step if all do.
func (c *Deciding) decide(next func()) {
	for _, check := range c.conditions() {
		switch o := check(c); {
		case o.phase != "":
			c.end(o.phase, o.why, *c.sum())
			return
		case len(o.waits) > 0:
			c.checkpoint()
			return
		}
	}
	next()
}

// waits lists what the deployment waits for now. The leader acts on the first.
func (c *Deciding) waits() (out []wait) {
	if c.Obs.cutOff != nil { // see LeaderState.Decide
		out = append(out, wait{Kind: starling.WaitRegion, Region: c.Dep.Home, Text: c.Obs.cutOff.Error(), Blocked: true})
	}
	query := *c
	query.found = findings{}
	for _, check := range query.conditions() {
		out = append(out, check(&query).waits...)
	}
	return out
}

// waitsAnd returns waits, and then the waits of other kinds that the given conditions of later phases would have now.
func (c *Deciding) waitsAnd(later ...condition) []wait {
	out := c.waits()
	for _, check := range later {
		for _, w := range check(c).waits {
			if w.Later = true; !slices.ContainsFunc(out, func(o wait) bool { return o.Kind == w.Kind }) {
				out = append(out, w)
			}
		}
	}
	return out
}

// shownWaits adds a freeze or an urgent deployment before it holds this one, so that the submitter learns of it at once.
func (c *Deciding) shownWaits() []wait {
	if c.Dep.Home != c.View.Region() {
		return c.copiedWaits()
	}
	return c.waitsAnd((*Deciding).notPassed, (*Deciding).notFrozen)
}

// copiedWaits lists the waits that a region other than the home can derive from its copy of the records.
func (c *Deciding) copiedWaits() []wait {
	out := slices.Concat(c.notPaused().waits, c.notPassed().waits, c.notFrozen().waits)
	if c.Dep.Phase == starling.PhaseAwaitingApproval {
		return append(out, c.approved().waits...)
	}
	for i := range out {
		out[i].Later = out[i].Kind == starling.WaitFreeze && c.Dep.Phase != starling.PhaseStaging && c.Dep.Phase != starling.PhaseRollingOut
	}
	return out
}

func publicWaits(waits []wait) (out []starling.Wait) {
	for _, w := range waits {
		out = append(out, w.Wait)
	}
	return out
}
