package agent

import (
	"github.com/starlingdeploy/starling/agent/catchup"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// baseline is the release that a machine runs until the goal selects it; see starling.Goal.Baseline.
type baseline struct {
	goal  *starling.Goal      // nil: none
	want  starling.Digest     // zero: the machine is to run nothing
	tried starling.Generation // each baseline is tried once
}

// noteBaseline takes the baseline of an offered goal, if that is the accepted one.
func (p *app) noteBaseline(offered *starling.Goal) {
	if p.rec.Goal == nil || offered.Generation != p.rec.Goal.Generation {
		return
	}
	p.baseline.goal, p.baseline.want = nil, starling.Digest{}
	if offered.Baseline == nil {
		return
	}
	if p.baseline.goal = withDefaults(offered.Baseline); p.a.targeted(offered.Baseline) {
		p.baseline.want = offered.Baseline.Artifact
	}
}

// targeted reports whether a goal, which may be nil, targets this machine.
func (a *Agent) targeted(g *starling.Goal) bool {
	if g == nil {
		return false
	}
	sel, err := starling.StoredSelector(g.Deploy.Targets)
	return err == nil && sel.Matches(a.node())
}

// behind reports whether the machine has yet to switch to the baseline.
func (p *app) behind() bool {
	b := p.baseline.goal
	if b == nil || p.rec.Drained || p.due() || p.baseline.tried == b.Generation || p.rec.Failed != nil && p.rec.Failed.Generation == b.Generation {
		return false
	}
	return catchup.Behind(p.rec.Goal, b, p.rec.Running, p.a.node())
}

// lacksBaseline reports whether the baseline must be downloaded.
func (p *app) lacksBaseline() bool {
	return !p.baseline.want.IsZero() && !p.rec.holds(p.baseline.want) && p.behind()
}

// switchToBaseline starts the baseline, which is on disk.
func (p *app) switchToBaseline() {
	b := p.baseline.goal
	p.baseline.tried = b.Generation
	p.log.Info("applying a missed release", "deployment", b.Deployment, "artifact", p.baseline.want.Short())
	if p.baseline.want.IsZero() {
		p.startWithdrawal(b)
		return
	}
	if b.Deploy.Provenance != nil {
		if err := p.checkProvenance(b); err != nil {
			p.log.Error("refusing a release because of its provenance", "artifact", b.Artifact.Short(), "error", err)
			return
		}
	}
	if p.rec.adoptable(b) && p.resumed {
		p.adopt(b)
		return
	}
	p.startActivation(b)
}

// baselineMustFinish reports whether the current operation applies the baseline and must not be interrupted. A goal that
// is due waits only if its failure would bring back the release that the baseline replaces.
func (p *app) baselineMustFinish() bool {
	if p.op.goal.Generation != p.baseline.tried || p.rec.Goal.Priority == starling.MaxPriority || p.rec.Drained {
		return false
	}
	return p.rec.Running != nil || !p.due()
}

// failDownload gives up the goal or the baseline whose artifact cannot be downloaded.
func (p *app) failDownload(artifact starling.Digest, err error) {
	if b := p.baseline.goal; b != nil && artifact == b.Artifact {
		p.baseline.tried = b.Generation
	}
	if artifact == p.wanted() {
		p.fail(err)
	}
}
