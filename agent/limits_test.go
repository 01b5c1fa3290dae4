package agent

import (
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReleasesHaveLimits(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	v1 := r.push(versionFiles("v1", "ok"))
	limits := func(l starling.Limits) func(*starling.Goal) {
		return func(g *starling.Goal) {
			g.Deploy.Limits = &l
			g.Deploy.Restart = &starling.Restart{Delay: testapp.Dur(5e9)}
		}
	}
	r.leader.setGoal(goal(1, v1, running(t), limits(starling.Limits{MemoryMB: 128, OpenFiles: 100})))
	m.await(1, starling.MachineHealthy)
	pid := m.pid()
	var files unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files); err != nil || files.Max != 100 {
		t.Errorf("the release may open %d files, %v", files.Max, err)
	}
	for name, l := range map[string]starling.Limits{
		"memory_mb":  {MemoryMB: starling.MaxMemoryMB},
		"cpu":        {CPU: float64(runtime.NumCPU() + 1)},
		"open_files": {OpenFiles: starling.MaxOpenFiles},
	} {
		if err := proc.CheckLimits(l, m.app(), false); err == nil || !strings.Contains(err.Error(), "deploy.limits."+name+" is ") {
			t.Errorf("%s: %v", name, err)
		}
	}
	seq := uint64(2)
	r.leader.setGoal(goal(seq, v1, running(t), limits(starling.Limits{CPU: 0.5})))
	if proc.MakeLimitedCgroup(m.app()) == "" {
		if rep := m.await(seq, starling.MachineFailed); !strings.Contains(rep.Reason, "deploy.limits.cpu: this machine cannot limit it") {
			t.Errorf("reason: %s", rep.Reason)
		}
		if m.pid() != pid {
			t.Error("the release before was touched for a limit that the machine lacks")
		}
	} else {
		m.await(seq, starling.MachineHealthy)
		seq++
		r.leader.setGoal(goal(seq, v1, running(t), limits(starling.Limits{MemoryMB: 128})))
		m.await(seq, starling.MachineHealthy)
	}
	_, _ = m.get("/eat") // it ends while it answers
	m.awaitReport("that the release ran out of memory", func(r starling.MachineReport) bool {
		return strings.Contains(r.Reason, "it ran out of memory: deploy.limits.memory_mb is 128")
	})
}
