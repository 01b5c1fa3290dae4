package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxOutputMarks bounds the marks of an app. Dropping one can only hide more output.
const maxOutputMarks = 16

// outputMark says that no goal older than Generation has written to the log since a time. A machine whose agent or
// servers were of an earlier release may have missed a deletion, so that its log has the output of two apps.
type outputMark struct {
	Generation starling.Generation `json:"generation"`
	Since      time.Time           `json:"since,omitzero"` // zero: the start of the log
}

// markOutput adds a mark if a newer goal has replaced all earlier ones, and reports whether it did.
func (p *app) markOutput() bool {
	g, marks := p.rec.Running, p.rec.OutputMarks
	if g == nil && p.rec.Stood == nil {
		g = p.rec.Goal
	}
	if g == nil || p.op != nil || !p.resumed || len(marks) > 0 && marks[len(marks)-1].Generation.Compare(g.Generation) >= 0 {
		return false
	}
	if len(marks) >= maxOutputMarks {
		marks = slices.Delete(marks, maxOutputMarks/2, maxOutputMarks/2+1)
	}
	marks = append(marks, outputMark{Generation: g.Generation, Since: nextSecond()})
	p.rec.OutputMarks = marks
	return true
}

// nextSecond returns the first log timestamp that no existing output has.
func nextSecond() time.Time { return time.Unix(time.Now().Unix()+1, 0) }

// ownOutputSince returns the time from which the log has only the requested app's output. Zero means all of it.
func (g *appSnapshot) ownOutputSince() time.Time {
	if g.asked.Deleted.IsZero() {
		return time.Time{}
	}
	for _, m := range g.marks {
		if !g.asked.Follows(m.Generation) {
			return m.Since
		}
	}
	return nextSecond()
}

// lookFor is look for one particular app. It returns ErrNotFound if the machine has a deleted or another app of that name.
func (d *appRoutes) lookFor(ctx context.Context, name string, ref rpc.AppRef) (*appSnapshot, error) {
	g, err := d.look(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, held := range []*starling.Goal{g.goal, g.running} {
		if held != nil && (held.Deleted || ref.Differs(rpc.RefOf(held))) {
			return nil, d.errOtherApp(name)
		}
	}
	g.asked = ref
	return g, nil
}

// checkSame returns ErrNotFound if the app was deleted or replaced since a snapshot.
func (d *appRoutes) checkSame(ctx context.Context, was *appSnapshot) error {
	now, err := d.lookFor(ctx, was.app.name, was.asked)
	if err == nil && now.app != was.app {
		return d.errOtherApp(was.app.name)
	}
	return err
}

func (d *appRoutes) errOtherApp(name string) error {
	return fmt.Errorf("machine %s has another app named %s: %w", d.a.conf.Node.Name, name, starling.ErrNotFound)
}
