package agent

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (m *machine) stage(seq uint64, d starling.Digest) {
	m.r.leader.setGoal(goal(seq, d, func(g *starling.Goal) {
		g.App, g.Stage, g.Priority = starling.StagingName(g.App), starling.StageFetch, starling.StagingPriority
	}))
}

func (m *machine) awaitStaging(seq uint64, state starling.MachineState) {
	m.r.t.Helper()
	testenv.Eventually(m.r.t, time.Minute, func() error {
		if r := m.r.leader.report(m.node.Name, starling.StagingName("hello")); r.Generation.Sequence != seq || r.State != state {
			return fmt.Errorf("staging is %+v", r)
		}
		return nil
	})
}

func TestStagedBuildSurvivesDeploymentsAndRestarts(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	push := func(n uint64) starling.Digest { return r.push(map[string][]byte{"data": noise(n, 100<<10)}) }
	keepOne := func(g *starling.Goal) { g.Deploy.Keep = 1 }
	replaced, staged := push(10), push(11)
	m.stage(1, replaced)
	m.awaitStaging(1, starling.MachineStaged)
	m.stage(2, staged)
	m.awaitStaging(2, starling.MachineStaged)
	testenv.Eventually(t, time.Minute, func() error {
		if _, err := os.Stat(appDir(m.app()).release(replaced)); !errors.Is(err, os.ErrNotExist) {
			return errors.New("the replaced build is still on disk")
		}
		return nil
	})
	for seq := uint64(1); seq <= 3; seq++ {
		r.leader.setGoal(goal(seq, push(seq), keepOne))
		m.await(seq, starling.MachineHealthy)
	}
	m.stop()
	m.start()
	r.leader.setGoal(goal(4, staged, keepOne))
	if report := m.await(4, starling.MachineHealthy); report.Bytes.CacheOut+report.Bytes.Local > 0 {
		t.Errorf("the staged build was fetched again: %+v", report.Bytes)
	}
}

func TestStagingLeavesDiskSpace(t *testing.T) {
	testenv.Integration(t)
	disk := t.TempDir()
	mount(t, "tmpfs", disk, "size=40m,mode=700")
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", func(c *Config) { c.DataDir = disk })
	m.stage(1, r.push(map[string][]byte{"data": make([]byte, 36<<20)}))
	m.awaitStaging(1, starling.MachineFailed)
	m.stage(2, r.push(map[string][]byte{"data": make([]byte, 1<<20)}))
	m.awaitStaging(2, starling.MachineStaged)
}

func TestStagingPausesForTheDeploymentOfAnotherApp(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	endless := r.publish(r.packTo(map[string][]byte{"data": noise(1, 1000)}, func(artifact.Piece) error { return nil }))
	other := func(g *starling.Goal) { g.App = "other" }
	r.leader.setGoal(goal(1, endless, other))
	testenv.Eventually(t, time.Minute, func() error {
		if r.leader.report("m1", "other").ChunksTotal == 0 {
			return errors.New("the deployment's download has not started")
		}
		return nil
	})
	time.Sleep(pauseStagingAfter)
	staged := r.push(map[string][]byte{"data": noise(2, 1000)})
	m.stage(1, staged)
	m.awaitStaging(1, starling.MachineFetching)
	if _, err := os.Stat(appDir(m.app()).release(staged)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("staging has started: %v", err)
	}
	r.leader.setGoal(goal(2, starling.Digest{}, other))
	m.awaitStaging(1, starling.MachineStaged)
}
