package agent

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// goalTrace follows a machine to one generation of a goal, with a span for each state on the way. The zero value follows none.
type goalTrace struct {
	whole, step *tracing.Span
	state       starling.MachineState
}

// beginTrace traces the way to a new goal, if this machine is one of the few that do. One that comes after the
// deployment's deadline does not.
func (p *app) beginTrace() {
	p.trace.end("", slog.Bool("superseded", true))
	g, tracer := p.rec.Goal, p.a.conf.Tracer
	if !tracer.On() || !p.chosen || time.Now().After(g.Deadline) {
		return
	}
	sel, _ := starling.StoredSelector(g.Deploy.Targets) // parsed well: it chose this machine
	targets := func(yield func(string) bool) {
		for name, n := range p.a.swarm.machines {
			if sel.Matches(&n) && !yield(name) {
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
