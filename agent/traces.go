package agent

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// goalTrace traces a machine's progress to one generation of a goal, with a span for each state. The zero value traces nothing.
type goalTrace struct {
	whole, step *tracing.Span
	state       starling.MachineState
}

// beginTrace starts the trace of a new goal, if this machine is sampled and the deployment's deadline has not passed.
func (p *app) beginTrace() {
	p.trace.end("", slog.Bool("superseded", true))
	g, tracer := p.state.Record().Goal, p.a.conf.Tracer
	if !tracer.On() || !p.state.Targeted() || time.Now().After(g.Deadline) {
		return
	}
	sel, _ := starling.StoredSelector(g.Deploy.Targets) // cannot fail: the selector has matched this machine
	targets := func(yield func(string) bool) {
		for _, n := range p.a.swarm.machines {
			if sel.Matches(n) && !yield(n.Name) {
				return
			}
		}
	}
	if tracer.Samples(g.Deployment, p.a.conf.Node.Name, targets) {
		p.trace.whole = tracer.Begin(g.Deployment, "machine")
	}
}

func (t *goalTrace) note(m *starling.MachineReport) {
	if t.whole == nil || m.State == t.state {
		return
	}
	failure := ""
	switch m.State {
	case starling.MachineHealthy:
	case starling.MachineFailed:
		first, _, _ := strings.Cut(m.Reason, "\n")
		failure = cmp.Or(first, string(m.State))
	default:
		t.step.End("")
		t.step, t.state = t.whole.Begin(string(m.State)), m.State
		return
	}
	t.end(failure, slog.Int64("bytes.cache", m.Bytes.CacheOut), slog.Int64("bytes.peer", m.Bytes.Peer), slog.Int64("bytes.local", m.Bytes.Local))
}

func (t *goalTrace) end(failure string, attrs ...slog.Attr) {
	t.step.End(failure)
	t.whole.End(failure, attrs...)
	*t = goalTrace{}
}
