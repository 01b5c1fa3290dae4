package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// Bounds of the search for a failed release's error message.
const (
	outputWithin        = 2 * time.Second
	outputMargin        = 2 * time.Second // after the failure, for machines whose clocks are ahead
	outputTailLines     = 2000            // of each machine
	maxExcerptLines     = 4
	maxExcerptLineBytes = 400
)

// standingOf adds the waits that only a leader evaluates.
func (s *Service) standingOf(d *starling.Deployment) starling.DeploymentStanding {
	if t := s.replica.LeaderTerm(); t != nil && !d.Phase.Terminal() && d.Waits == nil {
		d = new(*d)
		d.Waits = t.State.Waits(s.replica.View(), t.Now())(d)
	}
	return d.Standing()
}

// explainFailure adds the progress of a revert and the app's error message, if d has failed or is an automatic rollback.
func (s *Service) explainFailure(ctx context.Context, d *starling.Deployment, w *starling.Why) {
	if rollbackReason(d) != "" {
		watched, ok := s.replica.Deployment(d.Rollback.From.Deployment)
		if !ok {
			return
		}
		d = watched
	}
	endedInRollout := d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded && d.Timings.RolloutMS > 0
	app, exists := s.replica.View().App(d.App)
	if !endedInRollout && d.RevertedBy == "" || !exists || !starling.IdentityOf(app).Same(starling.IdentityOf(&d.Spec)) {
		return
	}
	list, err := s.AppStatuses(ctx, d.App)
	if err != nil {
		return // the app is deleted
	}
	if r := list.Apps[0].Reverting; r != nil && r.From == d.ID {
		w.Reverting = r
	}
	if d.RevertedBy != "" || d.Phase == starling.PhaseFailed && len(d.Machines.Samples) == 0 { // samples include the output
		w.Output = s.failureOutput(ctx, d, list.Apps[0].Census)
	}
}

// failureOutput searches the machines' logs, so that the output is never stored with the deployment or sent to sinks.
func (s *Service) failureOutput(ctx context.Context, d *starling.Deployment, census *starling.AppCensus) *starling.Output {
	ctx, cancel := context.WithTimeout(ctx, outputWithin)
	defer cancel()
	best := excerpt{until: d.EndedAt.Add(outputMargin)}
	if d.RevertedBy != "" {
		best.until = d.WatchEnd.Add(outputMargin)
	}
	since := d.EndedAt.Add(-time.Duration(d.Timings.RolloutMS) * time.Millisecond)
	var problem *starling.Output
	for _, m := range slices.Compact([]starling.MachineName{machineOn(census, d.ID), {}}) { // without a name, the app's first machines are read
		read, err := s.cfg.Output(ctx, starling.OutputQuery{App: d.App, Region: m.Region, Machine: m.Node, Tail: outputTailLines, Since: since, Timestamps: true})
		if err == nil {
			err = read(func(o starling.Output) error { best.add(&o); return nil })
		}
		if err != nil {
			problem = &starling.Output{Note: "the app's output is unavailable: " + err.Error()}
		}
		if best.rank >= logtext.RankProblem {
			break
		}
	}
	if best.rank < logtext.RankProblem { // an ordinary line explains nothing, and may be from the previous release
		return problem
	}
	return &starling.Output{Region: best.from.Region, Machine: best.from.Node, Text: strings.TrimSpace(strings.Join(best.lines, "\n")) + "\n"}
}

// machineOn names a machine that still runs a withdrawn deployment, if there is one.
func machineOn(census *starling.AppCensus, id string) starling.MachineName {
	for _, r := range census.Regions {
		for _, g := range r.Others {
			if g.Deployment == id {
				return starling.MachineName{Region: r.Name, Node: g.Example}
			}
		}
	}
	return starling.MachineName{}
}

// excerpt keeps the line that most likely explains a failure, with the stack frames that follow it. Among lines of equal
// rank, it prefers the first machine, and that machine's last line.
type excerpt struct {
	until time.Time
	from  starling.MachineName
	rank  logtext.Rank
	lines []string
	open  bool // the previous line was kept
}

// add takes output whose lines start with their time.
func (e *excerpt) add(o *starling.Output) {
	from := starling.MachineName{Region: o.Region, Node: o.Machine}
	for line := range strings.Lines(logtext.WithoutColours(o.Text)) {
		stamp, text, _ := strings.Cut(strings.TrimRight(line, " \r\n"), " ")
		if at, err := time.Parse(time.RFC3339, stamp); err != nil || at.After(e.until) {
			continue // it may be from another release
		}
		text = starling.Clip(text, maxExcerptLineBytes)
		switch rank := logtext.RankOf([]byte(text)); {
		case rank > e.rank, rank == e.rank && from == e.from:
			e.from, e.rank, e.lines, e.open = from, rank, []string{text}, true
		case e.open && from == e.from && strings.TrimLeft(text, " \t") != text:
			e.addFrame(text)
		default:
			e.open = false
		}
	}
}

// addFrame adds a line that belongs to the error, or a mark in its place.
func (e *excerpt) addFrame(text string) {
	if len(e.lines) < maxExcerptLines && !logtext.IsNoise(text) {
		e.lines = append(e.lines, text)
	} else if e.lines[len(e.lines)-1] != starling.CutMark {
		e.lines = append(e.lines, starling.CutMark)
	}
}

// suspectFor is how long after its deployment a release that is not watched stays under suspicion.
const suspectFor = 10 * time.Minute

// watchedUntil returns the end of the watch of d's release, or zero unless it is being watched.
func (s *Service) watchedUntil(v raftfsm.View, d *starling.Deployment) time.Time {
	g, _ := v.Goal(d.App)
	watched, ok := v.Watched(g, s.replica.StateTime())
	if !ok || d.Phase != starling.PhaseSucceeded || d.Generation.Compare(watched.Generation) < 0 {
		return time.Time{}
	}
	if v.JudgedReleases(d.App, s.replica.StateTime())[0].State == starling.ReleaseProven { // no rollback would follow
		return time.Time{}
	}
	return watched.WatchEnd
}

// suspicion describes the wave that makes d's release suspect, or returns "".
func (s *Service) suspicion(d *starling.Deployment) string {
	now := s.replica.StateTime()
	recent := d.Phase == starling.PhaseSucceeded && (now.Before(d.WatchEnd) || now.Sub(d.EndedAt) < suspectFor)
	if _, ok := d.Suspicion(); ok && !d.Phase.Terminal() {
		present, _ := s.replica.Deployment(d.ID) // the leader has newer figures than the log
		d = cmp.Or(present, d)
	}
	if v, ok := d.Suspicion(); ok && (recent || !d.Phase.Terminal()) {
		return d.VerdictText(v)
	}
	return ""
}

func rollbackReason(d *starling.Deployment) string {
	if d.Rollback == nil {
		return ""
	}
	return d.Rollback.Reason
}

// explainWatch adds a deployment's watch period, or the automatic rollback that it has caused or is.
func (s *Service) explainWatch(d *starling.Deployment, w *starling.Why) {
	if until := s.watchedUntil(s.replica.View(), d); !until.IsZero() {
		left := until.Sub(s.replica.StateTime()).Round(time.Second)
		w.Answer = append(w.Answer, fmt.Sprintf("The release is watched for another %s, and is rolled back if it fails.", control.Brief(left)))
	}
	if d.IsAutomaticRollback() {
		addRollbackSentence(w, "This is an automatic rollback", d.Rollback)
	}
	if d.RevertedBy != "" {
		text := "The release failed while it was watched, which started rollback " + d.RevertedBy
		if back, ok := s.replica.Deployment(d.RevertedBy); ok && back.IsAutomaticRollback() {
			addRollbackSentence(w, text, back.Rollback)
		} else {
			w.Answer = append(w.Answer, text+".")
		}
	}
}

// addRollbackSentence adds text and a rollback's reason to the answer. The caller must add later sentences to w.Terse.
func addRollbackSentence(w *starling.Why, text string, r *starling.RollbackSummary) {
	if e := r.Undoing(); e.Error != "" {
		w.Terse = slices.Concat(w.Terse, w.Answer[len(w.Terse):], []string{text + ": " + e.Decision + "."})
	}
	w.Answer = append(w.Answer, text+": "+r.Reason+".")
}
