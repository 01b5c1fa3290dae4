package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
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

// explainNodes names the worker of a failed build. If d is in progress, has failed or has left machines behind, it also
// adds the current shortages and wrong clocks in its regions.
func (s *Service) explainNodes(d *starling.Deployment, w *starling.Why) {
	if worker := d.FailedWorker(); worker != "" {
		w.NodeNotes = append(w.NodeNotes, "The build ran on worker "+worker+".")
	}
	t := s.replica.LeaderTerm()
	if t == nil || d.Phase.Terminal() && d.Phase != starling.PhaseFailed && d.Machines.Broken == 0 {
		return
	}
	local := t.State.HostFaults(s.replica.View(), t.Now()).Warnings()
	for i := range local {
		local[i].Region = s.replica.Region
	}
	for _, warning := range append(local, t.State.Dirs.Warnings(t.Now())...) {
		takesPart := warning.Region == d.Home || slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Name == warning.Region })
		if warning.Kind == starling.WarningHostFault && takesPart {
			w.NodeNotes = append(w.NodeNotes, fmt.Sprintf("In region %s, %s.", warning.Region, warning.Text))
		}
	}
}
