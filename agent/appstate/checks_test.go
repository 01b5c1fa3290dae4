package appstate_test

import (
	"slices"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// These checks state what operators expect. They use none of the package's rules.

const noReturn = "no client returns to a release that was reverted or rolled back"

// history is what the checks remember.
type history struct {
	report       starling.MachineReport // the last
	accepted     *starling.Goal
	failed       starling.Generation // the goal whose release has crashed on a working machine
	savedFailure starling.Generation
	saveFailed   bool                         // the last attempt
	hindered     map[starling.Generation]bool // goals that met a disk error
}

// require records the first property that does not hold.
func (m *machine) require(holds bool, property string) {
	if !holds && m.violation == "" {
		m.violation = property
		m.trace = append(m.trace, "VIOLATED: "+property)
	}
}

func (m *machine) drained() bool { return m.state.Record().Drained }

// wants reports whether a goal asks this machine to run something.
func (m *machine) wants(g *starling.Goal) bool {
	return !g.Artifact.IsZero() && g.Deploy.Targets == "role == "+m.role
}

func urgent(g *starling.Goal) bool { return g.Priority == starling.MaxPriority }

func (m *machine) noteGoal() {
	g, before := m.state.Record().Goal, m.accepted
	m.require(before == nil || !before.Supersedes(g), "an older goal is never accepted")
	if g != nil && !m.wants(g) { // a machine that becomes a target again starts afresh
		m.failed, m.savedFailure = starling.Generation{}, starling.Generation{}
	}
	m.noteRejection(g)
	switch m.accepted = g; {
	case g == nil:
	case m.drained():
		m.owedRevert = nil
	case g.IsRevert():
		if g != before && m.wants(g) && m.files[g.Artifact] && !m.removes(g.Artifact) {
			m.owedRevert = g
		}
	case urgent(g), m.owedRevert != nil && m.owedRevert.Artifact != g.Previous:
		m.owedRevert = nil
	}
}

func (m *machine) noteRejection(g *starling.Goal) {
	if g != nil && g.IsRevert() && m.rejected != nil && m.rejected.Deployment == g.Deployment {
		m.rejected = nil // the rollback has failed, so this is the app's release again, even if it does not target the machine
	}
	if g != nil && urgent(g) && m.rejected != nil && m.rejected.Artifact == g.Artifact && g.Previous == g.Artifact {
		m.rejected = nil // the machine has missed that failure, and a later rollback asks for the same release
	}
	if g == nil || !urgent(g) || !inWave(g) || !m.wants(g) {
		return
	}
	if m.current != nil {
		m.rejected = m.current
	}
	if m.rejected != nil && (m.rejected.Artifact == g.Artifact || m.state.Failed()) {
		m.rejected = nil
	}
}

// removes reports whether the removal of a release has begun, so that its files can no longer be used.
func (m *machine) removes(artifact starling.Digest) bool {
	return slices.ContainsFunc(m.tasks, func(t *task) bool { return t.effect == appstate.Remove{Artifact: artifact} })
}

func (m *machine) noteCrash(g *starling.Goal, out appstate.Switched) {
	suspect := out.Before.PreviousFails || out.After.PreviousFails || m.unhealthy
	if !suspect {
		m.failed = g.Generation
	}
}

func (m *machine) checkEffect(effect appstate.Effect) {
	switch e := effect.(type) {
	case appstate.Restore:
		m.checkOperation()
		if r := m.rejected; r != nil && e.Running != nil && m.current == nil {
			m.require(e.Running.Generation != r.Generation, noReturn)
		}
	case appstate.Stop:
		if m.checkOperation(); !m.saveFailed {
			m.checkSwitch()
		}
	case appstate.Adopt:
		m.checkRelease(e.Goal)
		m.require(m.runs(e.Goal), "only a running release is adopted")
		m.require(m.untried == nil || m.untried != m.current, "an interrupted activation is repeated")
	case appstate.Activate:
		m.checkRelease(e.Goal)
		m.require(m.files[e.Goal.Artifact] && defectOf(e.Goal) != badImage, "only a staged release starts")
		m.require(e.Goal.Generation != m.failed, "a failed generation is not retried")
		if r := m.owedRevert; r != nil && !urgent(e.Goal) && !m.hindered[r.Generation] {
			m.require(m.process == nil || m.runs(r), "a revert finishes before the next deployment switches")
		}
	case appstate.Download:
		m.require(!busy[appstate.Download](m), "one download runs at a time")
		m.require(defectOf(e.Goal) != forged, "nothing is fetched without its provenance")
	case appstate.Remove:
		m.checkRemoval(e.Artifact)
	case appstate.Save, appstate.Purge:
		m.require(!busy[appstate.Save](m) && !busy[appstate.Purge](m), "the record has one writer at a time")
	case appstate.Forget:
		m.require(m.process == nil && len(m.files) == 0 && m.record.Goal == nil, "a deleted app leaves nothing behind")
	}
}

func (m *machine) checkOperation() {
	m.require(!m.switching() && !busy[appstate.Restore](m), "one operation runs at a time")
}

func (m *machine) checkSwitch() {
	m.checkOperation()
	m.require(!m.accepted.Supersedes(m.record.Goal) && m.record.Drained == m.drained(), "nothing switches before its goal is saved")
}

func (m *machine) checkRelease(g *starling.Goal) {
	m.checkSwitch()
	m.require(inWave(g), "no release starts before its wave")
	m.require(m.wants(g) && !m.drained(), "a release starts only on its targets")
	m.require(g.Deploy.Provenance == nil || m.verified[g.Artifact], "no release starts without its provenance")
}

func (m *machine) checkRemoval(artifact starling.Digest) {
	if !m.files[artifact] {
		return
	}
	activation, _ := pending[appstate.Activate](m)
	check, _ := pending[appstate.CheckImage](m)
	uses := func(g *starling.Goal) bool { return g != nil && g.Artifact == artifact }
	m.require(!slices.ContainsFunc([]*starling.Goal{m.current, m.accepted, activation.Goal, check.Goal}, uses), "a release in use is kept")
	m.require(artifact != m.accepted.Previous, "the release for a revert is kept")
}

// checkState runs after each event.
func (m *machine) checkState() {
	g := m.accepted
	report, kind := m.state.Status()
	if kind != appstate.KeepReport {
		m.report = report
	}
	text := starling.FailureSample{Reason: report.Reason}
	m.require(text.EffectiveCause() == report.Cause && text.ConcernsPrevious() == report.Previous, "a report's codes agree with its reason")
	if report.State == starling.MachineHealthy {
		m.require(!m.switching(), "a machine that is switching is not healthy")
		if m.wants(g) && !m.drained() {
			m.require(m.runs(g) && !m.unhealthy, "healthy means that the goal runs")
		} else {
			m.require(m.process == nil, "healthy means that the app has stopped")
		}
	}
	activation, t := pending[appstate.Activate](m)
	if t == nil || m.state.Phase() == appstate.Suspended {
		return
	}
	m.require(kind != appstate.DropReport || t.cancelled || activation.Goal.Generation != g.Generation, "a starting release is reported")
	outdated := activation.Goal.Generation != g.Generation
	due := inWave(g) && report.State != starling.MachineFailed
	switch {
	case m.drained():
		m.require(t.cancelled, "a drain interrupts an activation")
	case !outdated, !due:
	case urgent(g):
		m.require(t.cancelled, "a rollback waits for no other release")
	case m.current == nil:
		m.require(t.cancelled, "a due goal does not wait on a machine that runs nothing")
	}
}

// checkAtRest runs once the disk works, the newest goal has arrived, and all work is done.
func (m *machine) checkAtRest(g *starling.Goal) {
	if m.state != nil && m.state.Phase() == appstate.Suspended {
		return
	}
	reported := func(state starling.MachineState) bool {
		return m.report.State == state && m.report.Generation == g.Generation
	}
	startable := func(g *starling.Goal) bool { return !m.lostSecrets[g.Artifact] && !m.hindered[g.Generation] }
	switch b := g.Baseline; {
	case g.Deleted:
		m.require(m.state == nil, "a deleted app is removed")
	case m.told.Drained:
		m.require(m.process == nil, "a drained machine stops")
	case !inWave(g):
		if b != nil && m.wants(b) && startable(b) {
			m.require(m.runs(b), "the last release runs until the goal's wave")
		} else if b != nil && b.Stopped() {
			m.require(m.process == nil, "a stopped app stays stopped until the goal's wave")
		}
	case !m.wants(g):
		m.require(m.process == nil, "a machine that is no target stops")
	case defectOf(g) != sound:
		m.require(reported(starling.MachineFailed), "a bad release is reported")
	case startable(g):
		m.require(m.runs(g) && reported(starling.MachineHealthy), "a good release that is due runs")
		for _, earlier := range g.Earlier {
			m.require(m.files[earlier] || defect(earlier[31]) == wrongArch, "a machine has the releases whose assets it serves")
		}
	}
}
