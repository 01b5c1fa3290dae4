package controlsim_test

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/bench/sim/controlsim"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	fetchTime  = 750 * time.Millisecond
	switchTime = 500 * time.Millisecond
)

// machine is the plane.Host of the incidents. The checks read what it runs from here, not from the agent's state.
type machine struct {
	starling.Node
	cluster *cluster
	region  *region
	record  *starling.Machine
	app     controlsim.App
	tasks   tasks
	held    map[starling.Digest]bool

	goal   *starling.Goal // the last in the feed
	report starling.MachineReport

	runs        version
	deployment  string   // that brought runs
	switchingTo *version // nil: no switch is in progress
}

// tasks are effects in progress. Each tries to finish, and reports whether it has.
type tasks []func() bool

func (ts *tasks) poll() {
	for i := 0; i < len(*ts); { // a finished task may add others
		if (*ts)[i]() {
			*ts = slices.Delete(*ts, i, i+1)
		} else {
			i++
		}
	}
}

func (ts *tasks) add(ready func() bool, done func()) {
	*ts = append(*ts, func() bool {
		if !ready() {
			return false
		}
		done()
		return true
	})
}

func (m *machine) reachable() bool { return m.Alive && !m.region.lost }

// heading returns what the machine runs, or is switching to.
func (m *machine) heading() version { return *cmp.Or(m.switchingTo, &m.runs) }

func (m *machine) follow(offered *starling.Goal) {
	m.goal = offered
	m.app.Offer(offered, appstate.Standing{})
	m.tasks.poll()
}

func (m *machine) Now() time.Time { return m.cluster.now }

func (m *machine) Await(work appstate.Effect, done func()) {
	end := m.Now()
	switch e := work.(type) {
	case appstate.Download:
		end = end.Add(fetchTime)
	case appstate.SetTimer:
		end = end.Add(e.After)
	case appstate.Activate:
		end, m.switchingTo = end.Add(switchTime), new(m.cluster.versionOf(e.Goal.Artifact, &e.Goal.Deploy))
	case appstate.Stop:
		end, m.switchingTo = end.Add(switchTime), &version{}
	}
	m.tasks.add(func() bool { return !m.Now().Before(end) }, done)
}

func (m *machine) Perform(work appstate.Effect) *appstate.Problem {
	c := m.cluster
	switch e := work.(type) {
	case appstate.Download:
		m.held[e.Goal.Artifact] = true
		c.downloads++
	case appstate.Remove:
		delete(m.held, e.Artifact)
	case appstate.Cancel:
		m.switchingTo = nil
	case appstate.Adopt:
		m.deployment = e.Goal.Deployment
	case appstate.Stop:
		m.finishSwitch("")
	case appstate.Activate:
		hookFails := c.migrated == e.Goal.Deployment && m.region == c.home() && len(e.Goal.Deploy.Hooks.Pre) > 0
		if hookFails || m.switchingTo.defect == crashes {
			m.switchingTo = nil
			return &appstate.Problem{Text: "exit status 1"}
		}
		m.finishSwitch(e.Goal.Deployment)
	}
	return nil
}

func (m *machine) finishSwitch(deployment string) {
	m.runs, m.deployment, m.switchingTo = *m.switchingTo, deployment, nil
	m.cluster.logf("    %s runs %s", m.Name, m.runs)
}

func (m *machine) Report(r starling.MachineReport) {
	m.cluster.active = m.cluster.active || r.State != m.report.State
	m.report = r
	_, err := m.region.tally.Record(r, m.Now())
	m.cluster.must(err)
}

// versionOf translates a goal or a deployment into the model's terms.
func (c *cluster) versionOf(artifact starling.Digest, spec *starling.DeploySpec) version {
	if artifact.IsZero() || spec.Targets == starling.StoppedTargets {
		return version{}
	}
	return version{c.commits[artifact], c.secrets[spec.SecretVersions[secretName]]}
}
