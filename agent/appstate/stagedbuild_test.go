package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// stage offers the artifact of a past or future generation.
func (m *machine) stage(sequence uint64) starling.Digest {
	g := &starling.Goal{App: starling.StagingName("shop"), Generation: starling.Generation{Sequence: sequence}, Artifact: starling.Digest{0: byte(sequence)}}
	m.step(appstate.StagingOffered{Goal: g, Index: 2, Standing: m.told})
	m.step(appstate.StagingAllowed(true))
	return g.Artifact
}

func changeStaging(m *machine) {
	if m.state == nil || m.accepted == nil {
		return
	}
	if m.oneIn(2) {
		m.stage(m.servers.goal.Generation.Sequence + pick[uint64](m, 0, 1, 2, 99))
	} else {
		m.step(pick[appstate.Event](m, appstate.StagingOffered{Index: 2}, appstate.StagingAllowed(false), appstate.SpaceNeeded{}))
	}
}

func TestStagedBuildGivesWay(t *testing.T) {
	m := newMachine(1, map[string]int{})
	m.stable = true
	m.servers.deploy(sound, "web")
	m.settle()
	staged := m.stage(50)
	m.servers.deploy(sound, "web")
	m.offer(m.servers.feed())
	if e, task := pending[appstate.Download](m); e.Goal.Artifact != staged || !task.cancelled {
		t.Error("a deployment waits for the staged build")
	}
	m.step(appstate.StagingAllowed(false))
	if m.settle(); m.files[staged] {
		t.Error("staging did not pause")
	}
	m.step(appstate.StagingAllowed(true))
	m.step(appstate.StagingOffered{Index: 1})
	m.step(appstate.StagingOffered{Index: 3, Standing: appstate.Standing{Cordoned: true}})
	if m.settle(); !m.files[staged] {
		t.Error("staging did not resume, or ended by an outdated feed or during a cordon")
	}
	m.step(appstate.SpaceNeeded{})
	m.stage(50)
	if report, _ := m.state.StagingStatus(); !m.removes(staged) || report.Fault != starling.FaultDiskFull {
		t.Errorf("with a full disk: %+v", report)
	}
	if m.settle(); !m.files[staged] || m.violation != "" {
		t.Errorf("not staged again once there is space; violation %q", m.violation)
	}
}
