package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// minChunks is what a region reports of an artifact whose manifest it lacks.
const minChunks = -1

func (t *tx) placed(p *Placed) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	i := slices.IndexFunc(r.rec.Regions, func(pl starling.Placing) bool { return pl.Name == p.Placing.Name })
	switch {
	case i < 0:
		return Result{}, fmt.Errorf("%w: region %.80q is not part of deployment %s", starling.ErrNotFound, p.Placing.Name, p.ID)
	case p.Placing.ChunksDone < 0 || p.Placing.ChunksTotal < minChunks:
		return Result{}, starling.Invalidf("placing", "chunk counts are negative")
	case r.rec.Regions[i] == p.Placing:
		return Result{Deployment: r.rec}, nil
	}
	d := *r.rec
	d.Regions = slices.Clone(d.Regions)
	was := d.Regions[i].Placed
	d.Regions[i] = p.Placing
	t.putDeployment(r, &d)
	if p.Placing.Placed && !was {
		t.emitFor(starling.EventDeploymentPlaced, &d, p.Placing.Name)
	}
	return Result{Deployment: &d}, nil
}

func (t *tx) advance(p *Advance) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if d.Phase != p.From {
		return Result{}, fmt.Errorf("%w: deployment %s is %s, not %.40s", starling.ErrConflict, d.ID, d.Phase, p.From)
	}
	if d.Paused {
		return Result{}, errPaused(&d)
	}
	if err := check(&d, p.Counts, p.Bytes, p.Times); err != nil {
		return Result{}, err
	}
	if d.IsBuild() {
		return t.advanceBuild(r, &d, p)
	}
	g, err := t.goalOf(&d)
	if err != nil {
		return Result{}, err
	}
	want, err := t.nextPhase(&d, g.rec)
	if err != nil {
		return Result{}, err
	}
	if p.To != want {
		return Result{}, fmt.Errorf("%w: deployment %s goes from %s to %s, not to %.40q", starling.ErrConflict, d.ID, d.Phase, want, p.To)
	}
	switch want {
	case starling.PhaseRollingOut:
		err = t.firstWave(&d, g)
	case starling.PhaseSucceeded:
		d.AppTime.Windows, d.UnreachableRegions = p.Windows, unreachableOf(&d, p.Unreachable)
		empty := noteEmpty(&d, p)
		if t.meta.Level >= levelConvergence {
			noteHeld(&d, g.rec)
		}
		if d.Order == starling.OrderDelete {
			t.bury(&d)
		} else {
			var trial starling.Trial
			if p.Trial {
				t.rejectRolledBack(&d)
				trial = t.beginTrial(&d)
			}
			t.beginWatch(&d)
			t.addRelease(&d, g.rec, empty, trial)
		}
		if d.Order == "" {
			err = t.endCatchUps(&d)
		}
	}
	if err != nil {
		return Result{}, err
	}
	if err := t.become(&d, want, ""); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, &d)
	if want == starling.PhaseSucceeded {
		err = t.settlePassed(&d)
	}
	return Result{Deployment: &d}, err
}

// nextPhase returns the phase that d advances to, or why it cannot yet.
func (t *tx) nextPhase(d *starling.Deployment, g *starling.Goal) (starling.Phase, error) {
	s := &d.Spec.Deploy.Strategy
	switch d.Phase {
	case starling.PhaseReplicating:
		if !d.GateOpen() {
			return "", fmt.Errorf("%w: deployment %s: the gate %s is not open: %s", starling.ErrConflict, d.ID, s.Gate, placedText(d.Regions))
		}
		return starling.PhaseStaging, nil
	case starling.PhaseStaging:
		if s.Approval {
			return starling.PhaseAwaitingApproval, nil
		}
		return starling.PhaseRollingOut, nil
	case starling.PhaseAwaitingApproval:
		return "", fmt.Errorf("%w: deployment %s is waiting for approval", starling.ErrConflict, d.ID)
	case starling.PhaseRollingOut:
		if g.Cutoff != starling.CutoffAll {
			return "", fmt.Errorf("%w: deployment %s is in %s: more steps remain", starling.ErrConflict, d.ID, d.StepText())
		}
		if HooksPending(d) || HooksToCome(d) {
			return "", fmt.Errorf("%w: deployment %s: not all of its hooks have ended", starling.ErrConflict, d.ID)
		}
		return starling.PhaseSucceeded, checkMetricsPassed(d)
	}
	return "", fmt.Errorf("%w: deployment %s is %s: only a worker or a start command can advance it", starling.ErrConflict, d.ID, d.Phase)
}

func placedCount(regions []starling.Placing) int {
	n := 0
	for _, p := range regions {
		if p.Placed {
			n++
		}
	}
	return n
}

func placedText(regions []starling.Placing) string {
	return fmt.Sprintf("%d of %d regions hold the artifact", placedCount(regions), len(regions))
}

func (t *tx) checkpoint(p *Checkpoint) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if err := check(&d, p.Counts, p.Bytes, p.Times); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// check takes over counts, bytes and times from a leader's memory. The artifact's size
// and what its worker uploaded are the state's own, and times are never forgotten.
func check(d *starling.Deployment, c starling.Counts, b starling.Bytes, times []starling.RegionTimes) error {
	c.Samples, c.AbsentSamples = slices.Clone(c.Samples), slices.Clone(c.AbsentSamples)
	if err := checkCounts(&c); err != nil {
		return err
	}
	if err := checkBytes(b); err != nil {
		return err
	}
	b.Artifact, b.New = d.Bytes.Artifact, d.Bytes.New
	if err := checkTimes(d, times); err != nil {
		return err
	}
	d.Machines, d.Bytes = c, b
	if len(times) > 0 {
		d.Times = slices.Clone(times)
	}
	return nil
}

func (t *tx) finish(p *Finish) (Result, error) {
	if p.Phase != starling.PhaseFailed && p.Phase != starling.PhaseCancelled {
		return Result{}, starling.Invalidf("phase", "%.40q: a deployment can only be finished as failed or cancelled", p.Phase)
	}
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if err := check(&d, p.Counts, p.Bytes, p.Times); err != nil {
		return Result{}, err
	}
	d.UnreachableRegions = unreachableOf(&d, p.Unreachable)
	d.Cause, d.Ending, d.AbortedBy = p.Cause, clipEnding(p.Ending), p.AbortedBy
	if err := t.end(&d, p.Phase, p.Reason); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// end makes d failed or cancelled and takes its goal back where that is due: in the same log
// entry, so that no crash leaves a deployment ended and its release rolled out.
func (t *tx) end(d *starling.Deployment, to starling.Phase, reason string) error {
	if d.Order == starling.OrderCatchUp {
		t.failMissedHooks(d)
	}
	if d.IsBuild() && to == starling.PhaseCancelled {
		t.unstage(d)
	}
	t.reclaimGoal(d)
	var goal starling.Generation // that replaces d's
	if g, err := t.goalOf(d); err == nil {
		s := &d.Spec.Deploy.Strategy
		if d.IsAutomaticRollback() {
			t.endAutomaticRollback(d, to, reason)
		} else {
			t.rejectEarlierRecord(d, reason)
			t.renewWatch(d.App)
		}
		if to == starling.PhaseCancelled || s.AutoRevert || !g.rec.Stage.AtLeast(starling.StageActivate) {
			t.keepAutomaticRollback(d.App)
			goal = t.revert(d, g)
		}
	}
	if to == starling.PhaseFailed && d.RollbackOf != "" && t.meta.Level >= levelSkipHooks {
		prefix := t.failedRollbackPrefix(d, reason)
		if reason = prefix + reason; d.Ending != (starling.Ending{}) {
			d.Ending = clipEnding(d.Ending.Prefixed(prefix))
		}
	}
	if err := t.become(d, to, reason); err != nil {
		return err
	}
	if !goal.IsZero() {
		d.Fence.Generation, d.Fence.Goal = d.Generation, goal
	}
	return nil
}
