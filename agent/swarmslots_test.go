package agent

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// stageApps gives m that many apps, each with an artifact of its own.
func stageApps(t *testing.T, m *machine, apps int) {
	t.Helper()
	var goals []starling.Goal
	for i := range apps {
		g := goal(1, m.r.push(map[string][]byte{"f": fmt.Append(nil, i)}))
		g.App, g.Stage, g.Deploy.Targets = fmt.Sprint("app-", i), starling.StageFetch, "name == "+m.node.Name
		goals = append(goals, g)
	}
	for _, g := range goals {
		m.r.leader.setGoal(g)
	}
	for _, g := range goals {
		testenv.Until(t, time.Minute, g.App+" is staged", func() bool { return m.r.leader.report(m.node.Name, g.App).State == starling.MachineStaged })
	}
}

func TestMoreAppsThanSwarmSlots(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", func(c *Config) { c.restAfter = time.Hour })
	stageApps(t, m, swarm.MaxDownloads+3)
	m.stop()
	m.start()
	r.leader.setGoal(goal(1, r.push(map[string][]byte{"f": []byte("new")})))
	m.await(1, starling.MachineHealthy)
}

func TestNewLinkDoesNotAnnounceEveryApp(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		const apps = 8
		r.startCache()
		next := r.push(map[string][]byte{"f": []byte("new")})
		var left, rejoined, links atomic.Int32
		m := r.machine("m1", func(c *Config) {
			c.restAfter = time.Millisecond
			c.Trace = func(step swarm.Record) {
				switch ev := step.Event.(type) {
				case swarm.End:
					left.Add(1)
				case swarm.PeerUp:
					links.Add(1)
				case swarm.Begin:
					if left.Load() >= apps && links.Load() == 0 && ev.Artifact != next {
						rejoined.Add(1)
					}
				}
			}
		})
		stageApps(t, m, apps)
		testenv.Until(t, time.Minute, "m1 has left all swarms", func() bool { return left.Load() >= apps })
		r.machine("m0")
		r.leader.setGoal(goal(1, next))
		testenv.Until(t, time.Minute, "the machines are linked", func() bool { return links.Load() > 0 })
		if n := rejoined.Load(); n > 1 {
			t.Errorf("m1 rejoined the swarms of %d other apps", n)
		}
	})
}
