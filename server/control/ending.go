package control

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// ending says why a deployment must end. The zero value means that it may go on.
type ending struct {
	cause  starling.Cause // may be empty
	reason string
	fields starling.Ending // of a reason that quotes machines
}

func (c *Deciding) end(phase starling.Phase, why ending, t tally) {
	c.propose(raftfsm.TypeFinish, raftfsm.Finish{
		ID: c.Dep.ID, Phase: phase, Cause: why.cause, Ending: why.fields, Reason: starling.Clip(why.reason, starling.MaxReasonBytes),
		Counts: t.counts, Bytes: t.bytes, Times: c.times(), Unreachable: c.unreachableRegions(),
	})
}

// quoting returns an ending whose reason is a decision, followed by the problem of the first of samples.
func quoting(cause starling.Cause, decision string, samples []starling.FailureSample) ending {
	fields := starling.Ending{Decision: decision}
	if len(samples) > 0 {
		fields = samples[0].Quote(bounds.MaxToldReasonBytes).Prefixed(decision + ": ")
	}
	return ending{cause: cause, reason: fields.String(), fields: fields}
}

// failedEnding says how many machines have failed, and quotes them.
func (t *tally) failedEnding() ending {
	var b strings.Builder
	failed, all := t.failed()
	fmt.Fprintf(&b, "%d of %s failed in phase %s", failed, CountMachines(all), t.dep.Phase)
	if t.tooManyFailed() {
		b.WriteString(", " + exceededText(t.dep))
	} else {
		b.WriteString(", and none runs it")
	}
	fields := starling.Ending{Decision: b.String(), Sampled: true}
	for i, f := range t.counts.Samples {
		sep, limit := "; ", 300
		if i == 0 { // room for the app's error and the likely cause
			sep, limit = ": ", max(limit, min(900, 1700-limit*(len(t.counts.Samples)-1)))
		}
		fmt.Fprintf(&b, "%s%s/%s: %s", sep, f.Region, f.Node, f.ReasonWithin(limit))
	}
	return ending{cause: starling.CauseMachines, reason: b.String(), fields: fields}
}
