package plane_test

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	fetchTime  = 750 * time.Millisecond
	switchTime = 500 * time.Millisecond
)

// machine stands in for an agent: it fetches the goal's artifact and switches when the goal lets it.
type machine struct {
	starling.Node
	region *region
	record *starling.Machine
	held   map[starling.Digest]bool

	goal    *starling.Goal
	state   starling.MachineState
	readyAt time.Time // when the fetch or switch ends
	next    version   // what the goal asks for

	runs       version
	deployment string // that brought runs
}

func (m *machine) reachable() bool { return m.Alive && !m.region.lost }

// heading returns what the machine runs, or is switching to.
func (m *machine) heading() version {
	if m.state == starling.MachineActivating {
		return m.next
	}
	return m.runs
}

func (m *machine) follow(c *cluster, offered *starling.Goal) starling.MachineReport {
	before := m.state
	if offered.Supersedes(m.goal) {
		if m.goal == nil || m.goal.Generation != offered.Generation {
			m.state, m.readyAt, m.next = starling.MachineFetching, c.now.Add(fetchTime), c.versionOf(offered.Artifact, &offered.Deploy)
		}
		m.goal = offered
	}
	g, ready := m.goal, !c.now.Before(m.readyAt)
	if m.state == starling.MachineFetching && (ready || m.held[g.Artifact] || m.next == version{}) {
		m.state = starling.MachineStaged
		m.held[g.Artifact] = m.held[g.Artifact] || m.next != version{}
	}
	selected := g.Selects(&m.Node, g.Stopped())
	if c.oldAgents {
		selected = g.Cutoff.Selects(m.Name, g.Deployment)
	}
	due := selected && g.Stage.AtLeast(starling.StageActivate) && !g.Holds(m.Region)
	switch {
	case m.state == starling.MachineStaged && due:
		m.state, m.readyAt = starling.MachineActivating, c.now.Add(switchTime)
	case m.state != starling.MachineActivating || !ready:
	case m.next.defect == crashes, c.migrated == g.Deployment && m.region == c.home() && m.runs != m.next && len(g.Understood().Deploy.Hooks.Pre) > 0:
		m.state = starling.MachineFailed
	default:
		if m.runs != m.next {
			c.logf("    %s runs %s", m.Name, m.next)
		}
		m.state, m.runs, m.deployment = starling.MachineHealthy, m.next, g.Deployment
	}
	c.active = c.active || m.state != before
	return starling.MachineReport{Node: m.Name, App: g.App, Generation: g.Generation, State: m.state, Leaving: g.Stopped(), RankLimits: !c.oldAgents}
}

// versionOf translates a goal or a deployment into the model's terms.
func (c *cluster) versionOf(artifact starling.Digest, spec *starling.DeploySpec) version {
	if artifact.IsZero() || spec.Targets == starling.StoppedTargets {
		return version{}
	}
	return version{c.commits[artifact], c.secrets[spec.SecretVersions[secretName]]}
}
