package agent

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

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
