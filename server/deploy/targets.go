package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// targetEffect is the effect of a spec's targets on the current machines.
type targetEffect struct {
	targets  string
	machines int // targeted and alive
	absent   int // targeted but absent
	running  int // alive and targeted by the current goal
	leaving  int // running machines from which the app would be removed
	misses   []string
}

// targetEffectOf sums the regions' responses. It returns false if a region did not respond.
func targetEffectOf(targets string, regions []string, said map[string]rpc.Readiness) (targetEffect, bool) {
	r := targetEffect{targets: targets}
	all := starling.Census{}
	for _, name := range regions {
		a, ok := said[name]
		if !ok || a.Census == nil {
			return r, false
		}
		r.machines, r.absent, r.running, r.leaving = r.machines+a.Machines, r.absent+a.Absent, r.running+a.Running, r.leaving+a.Leaving
		all.Add(a.Census)
	}
	if sel, err := starling.StoredSelector(targets); err == nil {
		r.misses = sel.Misses(all)
	}
	return r, true
}

// warnings describes effects that are probably unintended.
func (r *targetEffect) warnings() []string {
	out := r.misses
	switch {
	case r.machines+r.absent == 0 && r.targets == "":
		out = append(out, "no machines are available to deploy to")
	case r.machines+r.absent == 0 && len(out) == 0:
		out = append(out, fmt.Sprintf("no machine matches the targets (`%s`)", r.targets))
	case r.machines == 0 && r.absent > 0:
		out = append(out, fmt.Sprintf("none of the %s that it targets is alive", control.CountMachines(r.absent)))
	}
	if r.takesAll() {
		out = append(out, r.takesAllText()+": `starling deploy` requires --stop-all for that")
	}
	return out
}

// takesAll reports whether the app would be removed from every machine that runs it.
func (r *targetEffect) takesAll() bool { return r.running > 0 && r.leaving == r.running }

func (r *targetEffect) takesAllText() string {
	text := control.TakesAllText(r.running)
	if r.machines+r.absent == 0 {
		text += " and match no other machine"
	}
	return text
}

// checkTargets validates a submission that changes the app's targets or ports. It rejects ports that another app uses
// and, unless AllowEmpty is set, removal of the app from all machines that run it.
func (s *Service) checkTargets(ctx context.Context, sub *starling.Submission) (warnings []string, err error) {
	v := s.replica.View()
	app, ok := v.App(sub.App)
	if t := s.replica.LeaderTerm(); t == nil || !ok || app.Home != s.replica.Region {
		return nil, nil // the submission will be rejected or forwarded
	}
	if _, ok := v.Submitted(sub.App, sub.IdempotencyKey); ok && sub.IdempotencyKey != "" {
		return nil, nil // a retry: the first attempt was checked
	}
	if err := s.checkProcessTargets(ctx, v, app); err != nil && !sub.AllowEmpty {
		return nil, err
	}
	if g, ok := v.Goal(sub.App); ok && !g.Artifact.IsZero() && g.Deploy.Placement() == app.Deploy.Placement() {
		return nil, s.CheckPorts(ctx, v, sub.App)
	}
	planned := &starling.Deployment{App: app.Name, Home: app.Home, Spec: *app}
	s.setRegions(v, planned)
	regions := s.surveyedRegions(v, planned)
	said := s.ReadinessOf(ctx, regions, &rpc.ReadinessRequest{App: sub.App, Targets: app.Deploy.Placement(), Ports: app.Deploy.FixedPorts()})
	if err := portConflictError(regions, said); err != nil {
		return nil, err
	}
	r, known := targetEffectOf(app.Deploy.Targets, regions, said)
	switch {
	case !known:
		return nil, nil
	case r.takesAll() && !sub.AllowEmpty:
		why := ""
		if len(r.misses) > 0 {
			why = " (" + strings.Join(r.misses, "; ") + ")"
		}
		return nil, starling.WithHint("allow_empty", "correct deploy.targets, or confirm with starling deploy --stop-all (allow_empty in the API)", "%s%s", r.takesAllText(), why)
	case sub.AllowEmpty:
		return r.misses, nil
	}
	return r.warnings(), nil
}

// checkProcessTargets refuses new targets of a process that no machine matches. The other processes would hide that it runs nowhere.
func (s *Service) checkProcessTargets(ctx context.Context, v raftfsm.View, app *starling.App) error {
	if !app.Deploy.HasProcessTargets() {
		return nil
	}
	rel, released := v.Release(app.Name)
	regions := s.targetedRegions(v, &app.Deploy)
	for _, name := range slices.Sorted(maps.Keys(app.Deploy.Processes)) {
		placement := app.Deploy.ProcessPlacement(name)
		if released && rel.Deploy.ProcessPlacement(name) == placement {
			continue
		}
		r, known := targetEffectOf(app.Deploy.Processes[name].Targets, regions, s.ReadinessOf(ctx, regions, &rpc.ReadinessRequest{App: app.Name, Targets: placement}))
		if known && r.machines+r.absent == 0 {
			return starling.WithHint("allow_empty", "correct its targets, or confirm with starling deploy --stop-all (allow_empty in the API)",
				"process %s would run nowhere: none of the app's machines matches its targets (`%s`)", name, r.targets)
		}
	}
	return nil
}

// targetedRegions lists the regions that a spec's targets do not exclude, by name.
func (s *Service) targetedRegions(v raftfsm.View, spec *starling.DeploySpec) []string {
	return slices.DeleteFunc(s.replica.LiveRegions(v), spec.ExcludesRegion)
}

// RunningRegions lists the regions in which an app may be running, by name.
func (s *Service) RunningRegions(v raftfsm.View, app string) []string {
	return slices.DeleteFunc(s.replica.LiveRegions(v), func(region string) bool { return v.Excludes(app, region) })
}

// setRegions gives a deployment that is only planned the regions that a submission would get.
func (s *Service) setRegions(v raftfsm.View, d *starling.Deployment) {
	for _, name := range s.replica.LiveRegions(v) {
		d.Regions = append(d.Regions, starling.Placing{Name: name})
	}
	v.Scope(d)
}

// surveyedRegions lists the regions to query for a deployment's effect on their machines. Targets that exclude every
// region are probably misspelt: then all are queried, so that the warning can suggest one.
func (s *Service) surveyedRegions(v raftfsm.View, d *starling.Deployment) []string {
	if len(s.targetedRegions(v, &d.Spec.Deploy)) == 0 {
		return s.replica.LiveRegions(v)
	}
	var names []string
	for _, p := range inOrder(d) {
		names = append(names, p.Name)
	}
	return names
}
