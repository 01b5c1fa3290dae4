package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
)

func (m *machine) hear() { m.offer(m.servers.feed()) }

// rollOut begins a deployment, and takes it to the machine's wave.
func (m *machine) rollOut(d defect) {
	m.servers.deploy(d, "web")
	m.servers.proceed()
	m.hear()
}

func (m *machine) succeed() {
	for m.servers.open {
		m.servers.proceed()
	}
}

func (m *machine) drain(drained bool) {
	m.told.Drained = drained
	m.hear()
}

func workUntil[E appstate.Effect](m *machine) {
	for !busy[E](m) {
		m.finish(m.tasks[0])
	}
}

// TestRareOrders holds orders of events that few seeds reach. Each starts on a machine that runs a good release.
func TestRareOrders(t *testing.T) {
	for name, events := range map[string]func(*machine){
		"an image fails its check after a drain began": func(m *machine) {
			m.rollOut(badImage)
			workUntil[appstate.CheckImage](m)
			m.drain(true)
		},
		"the tags change after a failure": func(m *machine) {
			m.rollOut(crashes)
			m.settle()
			m.retag("db")
		},
		"the machine becomes a target during a rollout": func(m *machine) {
			m.retag("db")
			m.settle()
			m.servers.deploy(sound, "web")
			m.settle()
			m.retag("web")
		},
		"a drain interrupts a missed release": func(m *machine) {
			m.servers.deploy(sound, "web")
			m.succeed()
			m.servers.deploy(sound, "web")
			m.hear()
			workUntil[appstate.Activate](m)
			m.drain(true)
			m.settle()
			m.drain(false)
		},
		"the app is stopped during a drain": func(m *machine) {
			m.drain(true)
			m.servers.stop()
			m.succeed()
			m.servers.deploy(sound, "web")
			m.hear()
			m.drain(false)
		},
		"a drain ends between two rollbacks": func(m *machine) {
			good := m.servers.release()
			m.rollOut(sound)
			m.succeed()
			m.settle()
			m.servers.beginUrgently(good.Artifact, good.Deploy)
			m.drain(true)
			m.settle()
			m.servers.beginUrgently(good.Artifact, good.Deploy)
			m.servers.goal.Held = []string{"us"}
			m.drain(false)
		},
		"a rollback is reverted while the machine has other tags": func(m *machine) {
			m.servers.deploy(sound, "db")
			m.succeed()
			earlier := m.servers.release()
			m.rollOut(sound)
			m.succeed()
			m.settle()
			current := m.servers.release()
			m.servers.beginUrgently(earlier.Artifact, earlier.Deploy)
			m.retag("db")
			m.hear()
			m.servers.revert()
			m.hear()
			m.drain(true)
			m.settle()
			m.servers.beginUrgently(current.Artifact, current.Deploy)
			m.servers.goal.Held = []string{"us"}
			m.hear()
			m.retag("web")
			m.drain(false)
			m.settle()
			m.require(m.process != nil && m.process.Deployment == current.Deployment, "the current release runs after a drain")
		},
		"a revert is replaced while the failed release cannot start": func(m *machine) {
			m.rollOut(sound)
			m.settle()
			m.rebootWithoutSecrets()
			m.servers.revert()
			m.hear()
			m.servers.deploy(sound, "web")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(0, map[string]int{})
			m.stable = true
			m.rollOut(sound)
			m.succeed()
			m.settle()
			events(m)
			if m.settle(); m.violation != "" {
				t.Error("\n" + m.story())
			}
		})
	}
}

func TestDrainDoesNotOverwriteAnUnreadableRecord(t *testing.T) {
	m := newMachine(0, map[string]int{})
	m.stable = true
	m.start(appstate.NewRecord(), false)
	m.step(appstate.LoadFailed{Reason: "version 2 is not supported"})
	if m.step(appstate.Standing{Drained: true}); len(m.tasks) > 0 {
		t.Error("\n" + m.story())
	}
}
