package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxWaitLines bounds the waits of one deployment on a screen: with ten regions, each may have one.
const maxWaitLines = 4

func waitLabel(w starling.Wait) string {
	if w.Later {
		return "will wait"
	}
	return "waiting"
}

// waitLines says what an unfinished deployment waits for. If the leader has sent no waits, it shows the hold in the record.
func waitLines(indent string, waits []starling.Wait, standing starling.DeploymentStanding) string {
	if len(waits) == 0 && standing.Hold != "" {
		return indent + "waiting: " + OneLine(standing.Hold) + "\n"
	}
	var b strings.Builder
	omitted := 0
	for i, w := range waits {
		if i >= maxWaitLines && !w.Blocked {
			omitted++
			continue
		}
		b.WriteString(indent + waitLabel(w) + ": " + OneLine(w.String()) + "\n")
		if w.Detail != "" {
			b.WriteString(indent + "  machine " + OneLine(w.Detail) + "\n")
		}
	}
	if omitted > 0 {
		fmt.Fprintf(&b, "%swaiting: and %d more\n", indent, omitted)
	}
	return b.String()
}

// blockedBy names what keeps a deployment from going on by itself, or returns "".
func blockedBy(d *starling.Deployment) string {
	if i := slices.IndexFunc(d.Waits, func(w starling.Wait) bool { return w.Blocked }); i >= 0 {
		return OneLine(d.Waits[i].String())
	}
	return OneLine(d.Standing().Hold)
}

// Blocked lists the deployments that do not go on by themselves. It is empty if there are none.
func Blocked(ds []*starling.Deployment) string {
	var b strings.Builder
	for _, d := range ds {
		if text := blockedBy(d); text != "" {
			fmt.Fprintf(&b, "  %s of %s: %s\n", d.ID, d.App, text)
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "\nWaiting:\n" + b.String()
}

// waits returns one line for each new wait: at once if it is blocked, and otherwise if quiet, which means that no line
// was printed for a while.
// Counts of chunks and machines have their own line.
func (s *Story) waits(p *starling.DeploymentProgress, quiet bool) (out []Line) {
	told := map[string]bool{}
	for _, w := range p.Waits {
		key := fmt.Sprint(w.Kind, " ", w.Region, " ", w.Subject, " ", w.Blocked, " ", w.Later)
		if told[key] = s.toldWaits[key] || w.Blocked || quiet && w.Total == 0; told[key] && !s.toldWaits[key] {
			text := OneLine(w.String())
			if w.Until.After(p.Deadline) && !p.Deadline.IsZero() {
				text += "; the deployment's deadline comes first"
			}
			out = append(out, s.line(p.At, waitLabel(w), text))
		}
	}
	s.toldWaits = told
	return out
}

// Lasting returns the lines for waits of p that have lasted until now. It is needed because the leader sends progress
// only when that changes.
func (s *Story) Lasting(p *starling.DeploymentProgress, now time.Time) []Line {
	later := *p
	later.At = now
	return s.waits(&later, now.Sub(s.stand) >= storyStandEvery)
}
