package cell

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// StalledAfter is how long a download may make no progress.
	StalledAfter = 15 * time.Second
	// MaxAwaitedNames bounds the awaited machines that a report names.
	MaxAwaitedNames = 3

	unresponsiveAfter = 2 * time.Second // between the first and the last failed pull
)

// wordFaults are the faults that a member can announce in its gossip tag (Word). The tag holds the index, so the order is fixed.
var wordFaults = []starling.NodeFault{
	"", starling.FaultDiskFull, starling.FaultDiskReadOnly, starling.FaultDiskError, starling.FaultStalled, starling.FaultNoServers,
}

// SelfTested is the event of a changed result of the machine's self-test.
type SelfTested struct{ Fault starling.NodeFault }

func (SelfTested) event() {}

// SetFault announces the result of the machine's self-test to the cell.
func (m *Member) SetFault(fault starling.NodeFault) { m.step(SelfTested{fault}) }

// ownFault returns the fault to announce.
func (b *Brain) ownFault() starling.NodeFault {
	if b.selfTest == "" && b.word.Muted && b.cutOff() {
		return starling.FaultNoServers
	}
	return b.selfTest
}

// cutOff reports whether this member's calls to all servers have failed, although other members are known to reach one.
func (b *Brain) cutOff() bool { return b.up.failsAlone >= max(2, len(b.servers)) }

// noteServerCall records the result of a call to a server. A relay that is cut off gives up its role at once.
func (b *Brain) noteServerCall(err error) {
	switch {
	case err == nil:
		b.up.othersReach, b.up.failsAlone = false, 0
	case b.up.othersReach:
		b.up.failsAlone++
	}
	if b.cutOff() && b.rank >= 0 && b.view.muted < maxMuted {
		b.word.Muted = true
	}
}

// brokenSlots returns the live members that are broken, by fault.
func (b *Brain) brokenSlots() (out map[starling.NodeFault]starling.Slots) {
	o := b.speaker
	add := func(name string, fault starling.NodeFault) {
		if slot, ok := o.slots[name]; ok && fault != "" && o.alive.Has(slot) {
			if out == nil {
				out = map[starling.NodeFault]starling.Slots{}
			}
			slots := out[fault]
			slots.Set(slot)
			out[fault] = slots
		}
	}
	for name, w := range b.view.words {
		add(name, w.Fault)
	}
	for name, s := range o.tally.silences {
		if s.confirmed && b.view.words[name].Fault == "" {
			add(name, starling.FaultUnresponsive)
		}
	}
	return out
}

// silence is a series of failed pulls from one member.
type silence struct {
	since     time.Time
	confirmed bool
}

// notePull records the result of a pull, and reports whether the member has become unresponsive or recovered.
func (t *Tally) notePull(node string, err error, now time.Time) bool {
	if err == nil {
		return t.endSilence(node)
	}
	s := t.silences[node]
	s.since = cmp.Or(s.since, now)
	changed := !s.confirmed && now.Sub(s.since) >= unresponsiveAfter
	if changed {
		s.confirmed = true
		t.memberChanged(t.members[node])
	}
	t.silences[node] = s
	return changed
}

func (t *Tally) endSilence(node string) (changed bool) {
	if changed = t.silences[node].confirmed; changed {
		t.memberChanged(t.members[node])
	}
	delete(t.silences, node)
	return changed
}

// countFaults groups the awaited and failed machines by their faults, and names the first awaited ones that have none.
func (t *Tally) countFaults(a *appTally, now time.Time) {
	for _, m := range a.unfinished {
		group := t.faultOf(a, m, now)
		state := m.stateFor(a.goal)
		if group.Fault == "" {
			if state != starling.MachineFailed && len(a.merged.Awaited) < MaxAwaitedNames {
				a.merged.Awaited = append(a.merged.Awaited, m.entry.node)
			}
			continue
		}
		if own, sum := m.entry.report.Stability, &a.merged.Stability; state != "" && !m.leaving { // a machine with a fault counts in its group, not as interrupted or starting
			sum.Interrupted, sum.Starting = sum.Interrupted-own.Interrupted, sum.Starting-own.Starting
		}
		failed := state == starling.MachineFailed
		group.Machines, group.Down, group.Names = 1, oneIf(failed && m.entry.report.Ailing), []string{m.entry.node}
		switch due := oneIf(m.due || failed); {
		case state == starling.MachineHealthy: // the rollout does not skip it, but its fault counts against the release
		case m.leaving:
			group.Leaving = starling.Leaving{Target: 1, Due: due, Failed: oneIf(failed)}
		default:
			group.Target, group.Due, group.Failed, group.Staged = 1, due, oneIf(failed), oneIf(holdsRelease(state))
		}
		a.merged.Faults = starling.AddFaultGroups(a.merged.Faults, group)
	}
}

// faultOf returns the fault of an awaited or failed machine, in a group without counts.
func (t *Tally) faultOf(a *appTally, m target, now time.Time) starling.FaultGroup {
	r, state := &m.entry.report, m.stateFor(a.goal)
	switch {
	case state == starling.MachineFailed, state != "" && r.Fault != "":
		return starling.FaultGroup{Fault: r.Fault, AfterStart: r.FaultAfterStart}
	case a.goal.Deploy.Upgrade: // the agent restarts, and must hold its wave until it is back
	case t.silences[m.entry.node].confirmed:
		return starling.FaultGroup{Fault: starling.FaultUnresponsive, AfterStart: !m.leaving && holdsRelease(state)}
	case m.leaving, holdsRelease(state), state != "" && r.ChunksTotal > 0 && r.ChunksDone == r.ChunksTotal:
		// Unpacking and activating show no progress.
	default:
		at := later(a.generationAt, m.entry.progressAt).Add(StalledAfter)
		if !now.Before(at) {
			return starling.FaultGroup{Fault: starling.FaultStalled}
		}
		a.until = sooner(a.until, at)
	}
	return starling.FaultGroup{}
}

// stateFor returns the machine's state, or "" if it has not reported on the goal's generation.
func (m target) stateFor(g *starling.Goal) starling.MachineState {
	if m.entry.report.Generation != g.Generation {
		return ""
	}
	return m.entry.report.State
}

func holdsRelease(s starling.MachineState) bool {
	return s == starling.MachineStaged || s == starling.MachineActivating
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

func faultCode(f starling.NodeFault) int { return max(0, slices.Index(wordFaults, f)) }

// sampleOf returns a machine's reason with its codes.
func sampleOf(region string, r *starling.MachineReport) starling.FailureSample {
	return starling.FailureSample{Node: r.Node, Region: region, Reason: r.Reason, Parts: r.Parts, Cause: r.Cause, Previous: r.Previous}
}

// sampleWithFault also names the machine's fault, if any, before the error.
func sampleWithFault(region string, r *starling.MachineReport) starling.FailureSample {
	s := sampleOf(region, r)
	if r.Fault == "" {
		return s
	}
	fault := r.Fault.Text()
	if r.Fault == starling.FaultPreviousRelease {
		fault += ", which an outdated secret or a failing dependency can also cause"
	}
	s.Fault, s.Reason = r.Fault, "the machine appears to be broken ("+fault+"): "+r.Reason
	return s
}

const maxCodeBytes = 32

// ClipCode bounds a code that another node has sent. It keeps unknown codes, which newer releases may understand.
func ClipCode[T ~string](code T) T { return T(starling.Clip(string(code), maxCodeBytes)) }
