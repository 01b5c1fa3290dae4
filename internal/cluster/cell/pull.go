package cell

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A member posts each change once, to the speaker that gossip shows it. If it missed the gossip about a new speaker or
// term, it does not know that its report is missing. So the speaker also pulls the reports that a goal is waiting for
// from members that are silent. A cell that has reached its goals pulls nothing.
const (
	pullAfter  = 3 * time.Second        // of silence, and between two pulls of one report
	pullEvery  = 250 * time.Millisecond // between two rounds
	pullWithin = 2 * time.Second        // timeout of one pull
	maxPulls   = 64                     // members in a round: a full cell takes 6 s
	// A round that starts this late shows that the speaker is overloaded, and that members may be silent for that reason.
	pullLate       = 100 * time.Millisecond
	maxLatePulls   = 4
	maxAppsPerPull = 128
	maxOverdue     = 4096 // reports from which a round chooses; a new speaker may await all of them
)

// PullReports is the effect that asks a member for its reports on some apps.
type PullReports struct {
	From starling.Node
	Apps []string
}

// ReportsPulled is the event that ends a PullReports.
type ReportsPulled struct {
	Sent     PullReports
	Response rpc.PulledReports
	Err      error
}

func (PullReports) effect() {}

func (ReportsPulled) event() {}

// await marks a machine's report as awaited, unless the machine has done all that the goal requires of it so far.
func (a *appTally) await(m target) {
	r := &m.entry.report
	done := r.State == starling.MachineHealthy || r.State == starling.MachineFailed || r.State == starling.MachineStaged && !m.due
	if !done || r.Generation != a.goal.Generation {
		a.awaited = append(a.awaited, m.entry)
	} else if suspect := r.State == starling.MachineHealthy && r.FaultAfterStart; !suspect && r.State != starling.MachineFailed {
		return
	}
	a.unfinished = append(a.unfinished, m)
}

// overdueReport is an awaited report that has not been received or pulled for its pullInterval.
type overdueReport struct {
	*entry
	app   string
	since time.Time
}

// pullInterval returns how long the speaker waits for a report before it pulls it. Members post less progress to a slow
// speaker (progressRest). The speaker must not pull that progress instead, because the work delays its own download.
func (e *entry) pullInterval(g *starling.Goal) time.Duration {
	took := e.at.Sub(e.pulledAt)
	if e.report.State != starling.MachineFetching || e.report.Generation != g.Generation || took > pullWithin {
		return pullAfter
	}
	return min(max(progressRest*max(took, 0), pullAfter), StalledAfter/2)
}

// overdue returns the overdue reports, oldest first, and whether any report is awaited at all.
func (t *Tally) overdue(goals []*starling.Goal, now time.Time) (out []overdueReport, awaited bool) {
	for _, g := range goals {
		if len(out) >= maxOverdue {
			break
		}
		a := t.apps[g.App]
		if a == nil || g.Deleted || g.Artifact.IsZero() {
			continue
		}
		for _, e := range a.awaited {
			awaited = true
			if since := later(a.since, later(e.at, e.pulledAt)); now.Sub(since) >= e.pullInterval(g) {
				out = append(out, overdueReport{e, g.App, since})
			}
		}
	}
	slices.SortFunc(out, func(x, y overdueReport) int { return cmp.Or(x.since.Compare(y.since), cmp.Compare(x.node, y.node)) })
	return out, awaited
}

func (b *Brain) pullAt() time.Time {
	if o := b.speaker; o != nil && o.speaking {
		return o.pullAt
	}
	return time.Time{}
}

// pull starts a round of pulls if one is due.
func (b *Brain) pull() {
	if at := b.pullAt(); at.IsZero() || b.now.Before(at) {
		return
	}
	o := b.speaker
	overdue, awaited := o.tally.overdue(o.ledger.counted, b.now)
	if !awaited {
		o.pullAt = time.Time{}
		return
	}
	most := maxPulls
	if b.now.Sub(o.pullAt) >= pullLate {
		most = maxLatePulls
	}
	o.pullAt = b.now.Add(pullEvery)
	quiet := map[string]bool{} // apps whose first report this machine is delaying, as the other members probably are
	for _, r := range overdue {
		if a, own := o.tally.apps[r.app], b.own.apps[r.app]; r.node == b.node.Name && b.now.Sub(a.since) < rpc.MaxQuietFetch {
			quiet[r.app] = own == nil || own.report.Generation != a.goal.Generation
		}
	}
	overdue = slices.DeleteFunc(overdue, func(r overdueReport) bool { return quiet[r.app] })
	var members []*starling.Node
	apps := map[string][]string{}
	for _, r := range overdue {
		if apps[r.node] == nil {
			n := b.view.living(r.node)
			if n == nil || len(members) == most {
				continue
			}
			members = append(members, n)
			if o.tally.apps[r.app].since.After(later(r.at, r.pulledAt)) { // it may have missed the goal
				b.offer(n)
			}
		}
		if len(apps[r.node]) < maxAppsPerPull {
			apps[r.node] = append(apps[r.node], r.app)
			r.pulledAt = b.now
		}
	}
	for _, n := range members {
		ask := PullReports{*n, apps[n.Name]}
		if n.Name != b.node.Name {
			b.do(ask)
			continue
		}
		res, err := b.AnswerPull(b.now, n.Name, ask.Apps)
		b.reportsPulled(ReportsPulled{ask, res, err})
	}
}

// AnswerPull returns this machine's reports on some apps. Any member of the cell may ask, since this one may be wrong
// about who the speaker is. ErrForbidden: the caller is not a member.
func (b *Brain) AnswerPull(now time.Time, caller string, apps []string) (rpc.PulledReports, error) {
	if b.view.Node(caller) == nil {
		return rpc.PulledReports{}, fmt.Errorf("machine %.80q is not in cell %.80q: %w", caller, b.place.Cell, starling.ErrForbidden)
	}
	if len(apps) > maxAppsPerPull {
		return rpc.PulledReports{}, starling.Invalidf("app", "%d apps exceed the limit of %d", len(apps), maxAppsPerPull)
	}
	b.own.seq = nextSeq(b.own.seq, now)
	out := rpc.PulledReports{Seq: b.own.seq}
	for _, app := range apps {
		if r := b.own.apps[app]; r != nil {
			out.Reports = append(out.Reports, r.report)
		}
	}
	return out, nil
}

// reportsPulled records the response to a pull. After a failure the reports remain awaited, and are pulled again.
func (b *Brain) reportsPulled(ev ReportsPulled) {
	if o := b.speaker; o != nil && o.speaking && o.tally.notePull(ev.Sent.From.Name, ev.Err, b.now) {
		b.speakWithin(stateWithin)
	}
	if ev.Err == nil && len(ev.Response.Reports) <= len(ev.Sent.Apps) {
		_, _ = b.Take(b.now, ev.Sent.From.Name, ev.Response.Seq, ev.Response.Reports) // rejected reports are pulled again
	}
}
