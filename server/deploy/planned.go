package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control"
)

// fillPlan adds to a plan what people want to know and nobody decides by.
func (s *Service) fillPlan(ctx context.Context, v raftfsm.View, d *starling.Deployment, p *starling.Plan) {
	p.Changes = starling.DiffSpecs(s.runningSpec(v, p), &d.Spec)
	p.Change = d.Artifact.IsZero() || d.Artifact != p.Previous.Artifact || len(p.Changes) > 0
	names := s.surveyedRegions(v, d)
	q := &rpc.ReadinessRequest{App: d.App, Targets: d.Spec.Deploy.Placement(), Ports: d.Spec.Deploy.FixedPorts()}
	if !d.Artifact.IsZero() {
		q.Artifacts = []starling.Digest{d.Artifact}
		if previous := p.Previous.Artifact; !previous.IsZero() && previous != d.Artifact {
			q.Artifacts = append(q.Artifacts, previous)
		}
	}
	said, machines := s.ReadinessOf(ctx, names, q), 0
	for i := range p.Regions {
		r := &p.Regions[i]
		if a, ok := said[r.Name]; ok {
			r.Machines, r.Absent, r.Held = a.Machines, a.Absent, a.Held[d.Artifact.String()]
			machines += a.Machines
			r.Placed = r.Placed || slices.Contains(a.Placed, d.Artifact) && MayBeCached(p.Copies, r.Name)
			p.Users = starling.AddUsers(p.Users, a.Users)
			if !d.Phase.Terminal() {
				r.Leaving = a.Leaving
				p.Leaving += a.Leaving
			}
		}
	}
	if r, known := targetEffectOf(d.Spec.Deploy.Targets, names, said); known && !d.Phase.Terminal() {
		p.Warnings = r.warnings()
	}
	if text := clash(names, said); text != "" && !d.Phase.Terminal() {
		p.Warnings = append(p.Warnings, text+": "+clashHint)
	}
	p.Warnings = append(p.Warnings, sourceRollbackWarnings(v, d)...)
	p.Warnings = append(p.Warnings, hotfixWarnings(v, d)...)
	p.Warnings = append(p.Warnings, hookWarnings(&d.Spec.Deploy)...)
	if text := d.DeadlineWarning(); text != "" && !d.Phase.Terminal() {
		p.Warnings = append(p.Warnings, text)
	}
	s.planImage(ctx, v, d, p)
	before := control.PastOf(v, d.App)
	counted := *d
	counted.Machines.Target = machines
	p.Stages, p.TotalMS = before.Stages(&counted)
	if !d.IsBuild() {
		p.WindowsMS = before.Windows(&counted)
	}
	if t := s.replica.LeaderTerm(); t != nil {
		t.State.PlanWorkerWait(v, d, p, t.Now())
	}
	p.Bytes = s.plannedBytes(ctx, v, d, p, &before)
	s.planReplication(v, d, p, &before, said)
	p.WaitsFor = s.waits(v, d, p)
	s.cfg.Canary.PlanMetrics(ctx, v, d, p)
}

// runningSpec returns the spec of the release that a plan's would follow, nil if there is
// none. A rollback, stop or start counts as the deployment that it repeats, with its own targets.
func (s *Service) runningSpec(v raftfsm.View, p *starling.Plan) *starling.App {
	id := p.Previous.Deployment
	var running *starling.App
	for range raftfsm.MaxReleasesPerApp {
		d, ok := s.replica.FindDeployment(v, id)
		if !ok {
			break
		}
		spec := d.Spec
		if running != nil {
			spec.Deploy.Targets = running.Deploy.Targets
		}
		if running, id = &spec, cmp.Or(d.RollbackOf, d.Repeats); id == "" {
			break
		}
	}
	return running
}

// plannedBytes compares the manifests, or judges by earlier deployments.
func (s *Service) plannedBytes(ctx context.Context, v raftfsm.View, d *starling.Deployment, p *starling.Plan, before *control.Past) starling.PlanBytes {
	var b starling.PlanBytes
	if d.Artifact.IsZero() {
		var n int
		b.Estimated = true
		b.Artifact, n, b.Basis = before.Median(func(o *starling.Deployment) (int64, bool) { return o.Bytes.Artifact, control.Built(o) })
		b.New, _, _ = before.Median(newPerMachine)
		switch {
		case p.ImageInfo != nil && b.Basis != "app": // other apps say nothing about this image
			b.Artifact, b.New, b.Basis = p.ImageInfo.LayerBytes, p.ImageInfo.LayerBytes, "not imported yet: the size of all its layers in the registry"
		case b.Basis == "none":
			b.Basis = "not built yet, and no successful deployment to estimate from"
		case b.Basis == "app":
			b.Basis = fmt.Sprintf("not built yet: the median of the app's last %d", n)
		default:
			b.Basis = fmt.Sprintf("not built yet: the median of the last %d across all apps", n)
		}
		return b
	}
	b.Cached = true
	if a, ok := v.Artifact(d.Artifact); ok {
		b.Artifact, b.New = a.Bytes, a.Bytes
	}
	if p.Previous.Artifact.IsZero() {
		b.Basis = "no previous release for machines to reuse chunks from"
		return b
	}
	ctx, cancel := context.WithTimeout(ctx, artifacts.ManifestWithin)
	defer cancel()
	fresh, err := s.newBytes(ctx, p.Previous.Artifact, d.Artifact)
	if err != nil {
		b.Estimated, b.Basis = true, "full size: the caches did not return both manifests"
		s.replica.Logger.Debug("cannot compare manifests", "artifact", d.Artifact, "previous", p.Previous.Artifact, "err", err)
		return b
	}
	b.New, b.Basis = fresh, "calculated from the manifests of both releases"
	return b
}

// newPerMachine is what a machine had to get for a deployment, on average.
func newPerMachine(d *starling.Deployment) (int64, bool) {
	n := int64(d.Machines.Target)
	return (d.Bytes.CacheOut + d.Bytes.Peer) / max(1, n), n > 0
}

// newBytes sums up the distinct chunks of an artifact that another does not have.
func (s *Service) newBytes(ctx context.Context, previous, artifact starling.Digest) (int64, error) {
	if previous == artifact {
		return 0, nil
	}
	old, err := s.cfg.Artifacts.ChunkList(ctx, previous)
	if err != nil {
		return 0, err
	}
	held := make(map[starling.Digest]bool, len(old))
	for _, c := range old {
		held[c.Digest] = true
	}
	now, err := s.cfg.Artifacts.ChunkList(ctx, artifact)
	if err != nil {
		return 0, err
	}
	var sum int64
	for _, c := range now {
		if !held[c.Digest] {
			held[c.Digest] = true
			sum += int64(c.Size)
		}
	}
	return sum, nil
}

// waits lists what a deployment would wait for, or still will, in the order of its way. The leader's conditions give all but
// the regions, which a plan surveys itself, since they report only on deployments that have reached them.
func (s *Service) waits(v raftfsm.View, d *starling.Deployment, p *starling.Plan) []starling.PlanWait {
	out, t := []starling.PlanWait{}, s.replica.LeaderTerm()
	if d.Phase.Terminal() || t == nil {
		return out
	}
	var later []starling.PlanWait
	for _, w := range t.State.PlannedWaits(v, d, t.Now()) {
		if w.Kind == starling.WaitQueue {
			ahead := slices.DeleteFunc(slices.Clone(t.State.Line.Ahead(v, d)), func(o *starling.Deployment) bool { return o.App == d.App })
			if len(ahead) > 0 {
				w.Text = fmt.Sprintf("%d builds of other apps are ahead of it, for %d workers", len(ahead), t.State.LiveWorkers())
			} else if d.ID == "" { // it has not asked for a slot yet
				continue
			}
		}
		if w.Later {
			later = append(later, starling.PlanWait{Kind: w.Kind, Text: w.Text})
		} else {
			out = append(out, starling.PlanWait{Kind: w.Kind, Text: w.Text})
		}
	}
	return append(append(out, regionWaits(d, p)...), later...)
}

// regionWaits names the regions that do not answer, and those that the gate will wait for.
func regionWaits(d *starling.Deployment, p *starling.Plan) (out []starling.PlanWait) {
	var silent, without []string
	for _, r := range p.Regions {
		if slices.Contains(d.LeavingRegions, r.Name) {
			continue
		}
		if r.Machines < 0 {
			silent = append(silent, r.Name)
		}
		if !r.Placed {
			without = append(without, r.Name)
		}
	}
	if len(silent) > 0 {
		out = append(out, starling.PlanWait{Kind: starling.WaitRegion, Text: fmt.Sprintf("%s: no response within %s", strings.Join(silent, ", "), ReadinessWithin)})
	}
	if gate := d.Spec.Deploy.Strategy.Gate; beforeGate(d.Phase) && len(without) > 0 {
		text := fmt.Sprintf("gate %s: %s must receive the artifact (%s)", gate, strings.Join(without, ", "), gateWords(gate))
		out = append(out, starling.PlanWait{Kind: starling.WaitGate, Text: text})
	}
	return out
}

func gateWords(g starling.Gate) string {
	switch g {
	case starling.GateEach:
		return "each region starts as soon as it has it"
	case starling.GateQuorum:
		return "a majority is enough"
	}
	return "all are needed"
}

// hookWarnings warns if a hook on a worker is given a path in the machines' data directory. A migration would then
// create a temporary database there, and succeed.
func hookWarnings(spec *starling.DeploySpec) []string {
	for _, hooks := range []*starling.OnceHooks{spec.Hooks.Deployment, spec.Hooks.Region} {
		if hooks == nil {
			continue
		}
		env := map[string]string{}
		maps.Copy(env, spec.Env)
		maps.Copy(env, hooks.Env)
		texts := slices.Concat(hooks.Pre, hooks.Post, slices.Collect(maps.Values(env)))
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "STARLING_DATA_DIR") }) {
			return []string{"deployment and region hooks run on a worker, which has no $STARLING_DATA_DIR: to migrate the data there, use deploy.hooks.pre, " +
				"which runs on each machine. If the hook needs no such path, override the variable in its env"}
		}
	}
	return nil
}
