package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// What an estimate is made from.
const (
	estimateApp   = 10  // an app's last deployments that succeeded
	estimateLeast = 3   // with fewer of them, those of all apps are taken
	estimateAll   = 50  // of those
	estimateLook  = 200 // deployments that are looked through for them, the newest
)

// Past is what estimates are made from, newest first.
type Past struct {
	own, all []*starling.Deployment // that succeeded
}

// PastOf reads the past of an app from the records; what is in the archive is too old.
func PastOf(v raftfsm.View, app string) Past {
	return Past{
		own: succeeded(v.Deployments(starling.DeploymentFilter{App: app, Limit: estimateLook}), estimateApp),
		all: succeeded(v.Deployments(starling.DeploymentFilter{Limit: estimateLook}), estimateAll),
	}
}

func succeeded(ds []*starling.Deployment, most int) []*starling.Deployment {
	var out []*starling.Deployment
	for _, d := range ds {
		if d.Phase == starling.PhaseSucceeded && d.Order != starling.OrderCatchUp && len(out) < most {
			out = append(out, d)
		}
	}
	return out
}

// Median takes the median of what of returns for the app's past deployments, or for all if
// the app has too few; of returns false for those that say nothing about it.
func (p *Past) Median(of func(*starling.Deployment) (int64, bool)) (n int64, from int, basis string) {
	collect := func(ds []*starling.Deployment) []int64 {
		var out []int64
		for _, d := range ds {
			if n, ok := of(d); ok {
				out = append(out, n)
			}
		}
		slices.Sort(out)
		return out
	}
	basis, all := "app", collect(p.own)
	if len(all) < estimateLeast {
		if others := collect(p.all); len(others) > len(all) {
			basis, all = "all", others
		}
	}
	if len(all) == 0 {
		return 0, 0, "none"
	}
	return all[(len(all)-1)/2], len(all), basis
}

// Stages estimates how long each stage of d takes.
func (p *Past) Stages(d *starling.Deployment) (out []starling.StageEstimate, total int64) {
	add := func(stage string, of func(*starling.Deployment) (int64, bool)) {
		ms, n, basis := p.Median(of)
		out = append(out, starling.StageEstimate{Stage: stage, MS: ms, Of: n, Basis: basis})
	}
	add(starling.StageQueued, func(o *starling.Deployment) (int64, bool) {
		return o.Timings.QueuedMS, Built(o) == d.Artifact.IsZero()
	})
	if d.Artifact.IsZero() {
		add(starling.StageBuild, func(o *starling.Deployment) (int64, bool) { return o.Timings.BuildMS, Built(o) })
	}
	add(starling.StageReplicate, func(o *starling.Deployment) (int64, bool) { return o.Timings.ReplicateMS, true })
	add(starling.StageStage, func(o *starling.Deployment) (int64, bool) { return o.Timings.StageMS, true })
	add(starling.StageRollout, waveMS)
	if last := &out[len(out)-1]; last.Of > 0 {
		last.MS = last.MS*steps(d) + bakesMS(d)
	} else if n := bakesMS(d); n > 0 {
		last.MS, last.Basis = n, "spec" // the least that it takes
	}
	if d.IsBuild() {
		out = slices.DeleteFunc(out, func(e starling.StageEstimate) bool {
			return e.Stage == starling.StageRollout || e.Stage == starling.StageStage && !d.BuildOnly.Stage
		})
	}
	for _, e := range out {
		total += e.MS
	}
	return out, total
}

// Windows estimates how much of d's rollout passes in health windows, bakes and analysis.
func (p *Past) Windows(d *starling.Deployment) int64 {
	each, _, _ := p.Median(func(o *starling.Deployment) (int64, bool) {
		return max(0, min(o.AppTime.WindowsMS, o.Timings.RolloutMS)-bakesMS(o)) / steps(o), o.Timings.RolloutMS > 0
	})
	return each*steps(d) + bakesMS(d)
}

// stageOf is the stage of an estimate that a phase belongs to; empty: none, as while it
// waits for people.
func stageOf(p starling.Phase) string {
	switch p {
	case starling.PhaseQueued:
		return starling.StageQueued
	case starling.PhaseBuilding:
		return starling.StageBuild
	case starling.PhaseReplicating:
		return starling.StageReplicate
	case starling.PhaseStaging:
		return starling.StageStage
	case starling.PhaseRollingOut:
		return starling.StageRollout
	}
	return ""
}

// endsAt is the EndsAt of how a deployment stands, by the estimates of its stages. What a
// roll-out has done so far says little of what is left: waves grow, and bake.
func endsAt(p *starling.DeploymentProgress, stages []starling.StageEstimate) time.Time {
	now := slices.IndexFunc(stages, func(e starling.StageEstimate) bool { return e.Stage == stageOf(p.Phase) })
	if now < 0 || p.Paused {
		return time.Time{}
	}
	end := p.PhaseAt.Add(time.Duration(stages[now].MS) * time.Millisecond)
	switch {
	case p.LeftMS > 0 && p.Phase != starling.PhaseRollingOut:
		end = p.At.Add(time.Duration(p.LeftMS) * time.Millisecond)
	case stages[now].Basis == "none" || end.Before(p.At):
		return time.Time{}
	}
	for _, e := range stages[now+1:] {
		if e.Basis == "none" {
			return time.Time{}
		}
		end = end.Add(time.Duration(e.MS) * time.Millisecond)
	}
	return end
}

func Built(d *starling.Deployment) bool { return d.Attempt > 0 }

// steps counts the steps of a roll-out, one at least.
func steps(d *starling.Deployment) int64 { return int64(max(1, len(d.Steps()))) }

// bakesMS is how long a deployment bakes and is measured in all. While its machines are not counted, every wave may add some.
func bakesMS(d *starling.Deployment) int64 {
	s, machines, all := &d.Spec.Deploy.Strategy, d.Machines.Target, d.Steps()
	total := s.MetricsTake()
	for _, step := range all[:max(0, len(all)-1)] {
		bake := s.Bake.D()
		if machines > 0 && s.WaveSize(step.Wave, machines) == s.WaveSize(step.Wave-1, machines) {
			bake = 0
		}
		total += max(bake, s.MetricsTake())
	}
	return total.Milliseconds()
}

// waveMS is how long the machines of one step took to activate and become healthy.
func waveMS(d *starling.Deployment) (int64, bool) {
	return max(0, d.Timings.RolloutMS-bakesMS(d)) / steps(d), d.Timings.RolloutMS > 0
}

// Rollback estimates how long a rollback to a release takes: as long as earlier rollbacks
// of the app, or else as a wave of machines takes to activate and become healthy, after a
// replication; and, where machines lack it, as they take to fetch.
func (p *Past) Rollback(r *starling.Readiness) (ms int64, basis string) {
	var words []string
	ms, of := p.medianOwn(func(d *starling.Deployment) (int64, bool) { return d.Timings.TotalMS, d.RollbackOf != "" })
	if of > 0 {
		words = append(words, fmt.Sprintf("the median of the app's last %d rollbacks", of))
	} else {
		wave, of, basis := p.Median(waveMS)
		if of == 0 {
			return 0, "no successful deployment to estimate from"
		}
		overhead, _, _ := p.Median(func(d *starling.Deployment) (int64, bool) { return d.Timings.ReplicateMS, true })
		if r.Share == 1 {
			overhead = min(overhead, wave) // the caches hold what was placed before
		}
		ms = wave + overhead
		words = append(words, fmt.Sprintf("the wave duration in the last %d deployments (%s)", of, basis))
	}
	if r.Share < 1 {
		fetch, _, _ := p.Median(func(d *starling.Deployment) (int64, bool) { return d.Timings.StageMS, d.Timings.StageMS > 0 })
		ms += fetch
		words = append(words, fmt.Sprintf("plus the time to fetch it to the %d machines that lack it", r.Machines-r.Held))
	}
	return max(1, ms), strings.Join(words, ", ")
}

// WithHealthWindow corrects an estimate that is too short for the restored release's health check. It came from other settings or apps.
func WithHealthWindow(ms int64, basis string, restored *starling.DeploySpec) (int64, string) {
	if window := restored.HealthWindow(); ms > 0 && ms < window.Milliseconds() {
		return ms + window.Milliseconds(), fmt.Sprintf("%s, plus the health window of %s", basis, window)
	}
	return ms, basis
}

// WithCopies corrects the estimate of a rollback to a release that the caches no longer hold.
func (p *Past) WithCopies(r *starling.Readiness) (ms int64, basis string) {
	switch {
	case r.Copies == nil, r.Copies.State == starling.CopiesAvailable:
		return r.RollbackMS, r.Basis
	case r.Copies.State == starling.CopiesRebuild:
		if build, of := p.medianOwn(func(d *starling.Deployment) (int64, bool) { return d.Timings.BuildMS, Built(d) && !d.CacheHit }); of > 0 {
			return r.RollbackMS + build, r.Basis + ", plus a build"
		}
	}
	return 0, "no copy of its files was found"
}

// medianOwn is median of the app's own deployments, however few.
func (p *Past) medianOwn(of func(*starling.Deployment) (int64, bool)) (int64, int) {
	own := Past{own: p.own}
	ms, n, _ := own.Median(of)
	return ms, n
}
