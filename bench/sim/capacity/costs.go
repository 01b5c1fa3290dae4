package capacity

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	measuredBytes    = 300e6
	measuredMachines = 3 // so that they also send
)

// spent is what one deployment took, in seconds, without its build command.
type spent struct{ total, worker, machineCPU float64 }

// measureCosts deploys to a local cluster: an almost empty release, a large one, and the large one again.
func measureCosts(ctx context.Context, env rig.Env, tell trial.Progress) (costs fleetmodel.Costs, err error) {
	large := rig.Content{Size: measuredBytes, Files: 30}
	size := devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: measuredMachines}
	err = rig.Plan{Bin: env.Bin, Dir: env.Temp, Size: size, Tell: tell}.Run(ctx, func(w *rig.Cluster) error {
		repo := &rig.Repository{Dir: filepath.Join(w.Dir, "repository")}
		if _, _, err := repo.Commit(ctx, nil); err != nil {
			return err
		}
		var steps [4]spent // the first warms up
		for i, content := range [len(steps)]rig.Content{{}, {}, large, large} {
			tell.Tell("measuring this computer", float64(i), float64(len(steps)), "deployments")
			script := fmt.Sprintf("mkdir out; echo %d >out/version; %s", i, content.Script("out", "costs"))
			if steps[i], err = deploy(ctx, w, repo.Dir, script); err != nil {
				return err
			}
		}
		empty, whole, unchanged := steps[1], steps[2], steps[3]
		perGB := func(seconds float64) float64 { return math.Round(max(seconds, 0)/measuredBytes*1e10) / 10 }
		costs = fleetmodel.Costs{
			Overhead:     time.Duration(empty.total * float64(time.Second)).Round(10 * time.Millisecond),
			ScanPerGB:    perGB(unchanged.worker - empty.worker),
			UploadPerGB:  perGB(whole.worker - unchanged.worker),
			ReceivePerGB: perGB(whole.machineCPU - empty.machineCPU),
		}
		return nil
	})
	return costs, err
}

func deploy(ctx context.Context, w *rig.Cluster, repo, script string) (none spent, _ error) {
	app := starling.App{
		Name: "costs", Source: starling.SourceSpec{Git: repo}, Build: &starling.BuildSpec{Command: []string{"sh", "-ec", script}, Output: "out"},
		Deploy: starling.DeploySpec{Keep: 1}, // which makes no spare copy
	}
	if _, err := w.API.ApplyApp(ctx, app, nil); err != nil {
		return none, err
	}
	machines := rig.PidsOf(w.WithRole(starling.RoleMachine))
	before, err := rig.UsageOf(machines)
	if err != nil {
		return none, err
	}
	d, err := rig.Deploy(ctx, w.API, starling.Submission{App: app.Name, Ref: "main"}, 100*time.Millisecond)
	if err != nil {
		return none, err
	}
	after, err := rig.UsageOf(machines)
	return spent{
		total: float64(d.Timings.TotalMS-d.AppTime.CommandMS) / 1e3, worker: float64(d.Timings.BuildMS-d.AppTime.CommandMS) / 1e3,
		machineCPU: (after.CpuS - before.CpuS) / measuredMachines,
	}, err
}
