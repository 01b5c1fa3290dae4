// Package fleetmodel describes a fleet and its deployments, and models how long builds and transfers take in it.
// Packages capacity and daysim share it. It does no I/O, and the same description gives the same submissions.
package fleetmodel

import (
	"cmp"
	"time"

	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/bench/trial"
)

// Fleet is a description. Flags explains the fields.
type Fleet struct {
	Machines, Regions, Apps int
	Deployments             int
	Span                    time.Duration // the length of a day
	Seed                    uint64

	BusiestHour, AppMachines    int
	Popular                     float64
	Artifact                    int64
	Change                      trial.Portion
	Whole                       float64
	Build                       time.Duration
	ArtifactSpread, BuildSpread float64

	MachineMbit, WANMbit, CacheMbit, WorkerMbit float64
	Cores                                       float64
	CellSize                                    int
	CellCopies, LinkFactor                      float64

	Costs
}

// Costs are the assumptions that depend on the hardware. The defaults come from docs/performance.md.
type Costs struct {
	Overhead                             time.Duration
	ScanPerGB, UploadPerGB, ReceivePerGB float64 // seconds
}

// Bounds of a description.
const (
	MaxDeployments    = 100_000
	maxApps           = 10_000
	maxRegions        = 30
	maxRegionMachines = 1_000_000
	maxArtifact       = 100e9
	maxMbit           = 10e6
)

// Default returns the description that Starling is designed for, with artifacts of a typical size.
func Default() Fleet {
	f := Fleet{Machines: 100_000, Regions: 10, Deployments: 5000, Span: 24 * time.Hour, Seed: 1}
	f.Flags(pflag.NewFlagSet("", pflag.ContinueOnError))
	return f
}

// Flags adds the parameters that all simulators of a fleet share, and sets their fields to the defaults.
func (f *Fleet) Flags(p *pflag.FlagSet) {
	p.IntVar(&f.BusiestHour, "busiest-hour", 0, "deployments in the busiest hour; 0: a tenth of the day's")
	trial.BytesVar(p, &f.Artifact, "artifact", 300e6, "median size of an artifact")
	f.Change = trial.Portion{Share: 0.1}
	p.Var(&f.Change, "change", "what a deployment changes of it, as a percentage or a size")
	p.DurationVar(&f.Build, "build", 4*time.Minute, "median time of the checkout and the build command")
	p.Float64Var(&f.MachineMbit, "rate", 1000, "`Mbit/s` of a machine's link")
	p.Float64Var(&f.WANMbit, "wan-rate", 1000, "`Mbit/s` of a region's link to the others")
	p.Float64Var(&f.CacheMbit, "cache-rate", 10_000, "`Mbit/s` of a cache's link")
	p.Float64Var(&f.WorkerMbit, "worker-rate", 10_000, "`Mbit/s` that one build can upload")
	p.Float64Var(&f.Cores, "cores", 1, "cores that a machine's agent may use")
	p.IntVar(&f.AppMachines, "app-machines", 0, "machines of one app, in all regions; 0: 2%, and at least 3 a region")
	trial.PercentVar(p, &f.Popular, "popular", 0.2, "share of the apps that half of the deployments go to")
	trial.PercentVar(p, &f.Whole, "whole", 0.02, "share of the deployments that change every byte")
	p.Float64Var(&f.ArtifactSpread, "artifact-spread", 1, "95th percentile of the artifacts' sizes, over the median")
	p.Float64Var(&f.BuildSpread, "build-spread", 2.5, "95th percentile of the builds' times, over the median")
	p.IntVar(&f.CellSize, "cell-size", 1500, "machines in a cell")
	p.Float64Var(&f.CellCopies, "cell-copies", 1.1, "copies of a change that the caches send to each cell")
	p.Float64Var(&f.LinkFactor, "link-factor", 1.15, "time of a transfer, over its link's limit")
	p.DurationVar(&f.Overhead, "overhead", time.Second, "time that goals, reports and connections add to a deployment")
	p.Float64Var(&f.ScanPerGB, "scan-per-gb", 2.4, "`seconds` for a worker to read a GB of output")
	p.Float64Var(&f.UploadPerGB, "upload-per-gb", 12, "further `seconds` for it to compress and upload a new GB")
	p.Float64Var(&f.ReceivePerGB, "receive-per-gb", 7.8, "CPU `seconds` for a machine to receive, pass on and write a GB")
}

// Completed returns f with values in place of the zeros that stand for derived defaults.
func (f Fleet) Completed() Fleet {
	f.Apps = cmp.Or(f.Apps, min(max(f.Deployments/5, 1), maxApps))
	f.BusiestHour = cmp.Or(f.BusiestHour, (f.Deployments+9)/10)
	f.AppMachines = cmp.Or(f.AppMachines, max(f.Machines/50, min(f.Machines, 3*f.Regions)))
	return f
}

// Check refuses a completed description that is out of bounds, or contradicts itself.
func (f *Fleet) Check() error {
	return cmp.Or(
		trial.Between("regions", f.Regions, 1, maxRegions), trial.Between("machines", f.Machines, f.Regions, f.Regions*maxRegionMachines),
		trial.Between("deployments", f.Deployments, 1, MaxDeployments), trial.Between("busiest-hour", f.BusiestHour, (f.Deployments+23)/24, f.Deployments),
		trial.Between("apps", f.Apps, 1, maxApps), trial.Between("app-machines", f.AppMachines, f.Regions, f.Machines),
		trial.Between("span", f.Span, time.Minute, 72*time.Hour), trial.Between("artifact", f.Artifact, 1000, maxArtifact),
		trial.Between("change", f.Change.Bytes, 0, f.Artifact), trial.Between("build", f.Build, 0, 24*time.Hour),
		trial.Between("artifact-spread", f.ArtifactSpread, 1, 100), trial.Between("build-spread", f.BuildSpread, 1, 100),
		trial.Between("rate", f.MachineMbit, 0.1, maxMbit), trial.Between("wan-rate", f.WANMbit, 0.1, maxMbit),
		trial.Between("cache-rate", f.CacheMbit, 0.1, maxMbit), trial.Between("worker-rate", f.WorkerMbit, 0.1, maxMbit),
		trial.Between("cores", f.Cores, 0.001, 1000), trial.Between("cell-size", f.CellSize, 1, maxRegionMachines),
		trial.Between("cell-copies", f.CellCopies, 1, 100), trial.Between("link-factor", f.LinkFactor, 1, 100), trial.Between("overhead", f.Overhead, 0, time.Hour),
		trial.Between("scan-per-gb", f.ScanPerGB, 0, 1000), trial.Between("upload-per-gb", f.UploadPerGB, 0, 1000), trial.Between("receive-per-gb", f.ReceivePerGB, 0, 1000),
	)
}

// Times returns f with a multiple of its deployments, for the same apps.
func (f Fleet) Times(load float64) Fleet {
	f.Deployments = max(1, int(float64(f.Deployments)*load+0.5))
	f.BusiestHour = min(max(int(float64(f.BusiestHour)*load+0.5), (f.Deployments+23)/24), f.Deployments)
	return f
}

// Groups returns the number of disjoint sets of machines. Each app runs on one of them.
func (f *Fleet) Groups() int { return min(f.Apps, f.Machines/f.AppMachines) }
