package native

import (
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/agent/driver"
)

// overlapPlan divides a switch into parts that start beside the previous release and parts that stop it first.
type overlapPlan struct {
	beside  []driver.Part
	shared  map[string]*sharedPort // by part name, for the parts in beside that have no proxy
	after   []driver.Part
	stopped members // of the previous release: these stop before the parts in after start
	drained members // the others: these stop when the new release has taken over
}

// planOverlap fails with driver.ErrStopFirst if the whole previous release has to stop first. The plan omits the processes in kept.
func (d *Driver) planOverlap(old *group, kept members, spec *driver.Spec) (*overlapPlan, error) {
	plan := &overlapPlan{shared: map[string]*sharedPort{}}
	var serving members
	var obstacle error
	for _, p := range spec.Parts {
		if slices.ContainsFunc(kept, func(m *member) bool { return m.part.Name == p.Name }) {
			continue
		}
		rivals := old.where(func(m *member) bool {
			return m.part.Process == p.Process || intersect(publicPorts(&m.part), publicPorts(&p))
		})
		shared, err := d.overlapOf(spec, &p, rivals)
		if err == nil {
			plan.beside, plan.shared[p.Name], serving = append(plan.beside, p), shared, append(serving, rivals...)
			continue
		}
		if p.Goal.Deploy.SwitchPlan().Overlap && len(rivals) > 0 {
			spec.LogOf(&p).Info("this process does not overlap with the previous release", "reason", err)
		}
		if p.Goal.Deploy.SwitchPlan().Overlap || obstacle == nil {
			obstacle = driver.OfPart(p.Name, err)
		}
		if whole := old.where(func(m *member) bool { return m.part.Name == "" }); p.Goal.Deploy.ForbidsOverlap() {
			rivals = append(rivals, whole...) // a single process may have done this part's work too
		}
		plan.after, plan.stopped = append(plan.after, p), append(plan.stopped, rivals...)
	}
	if len(plan.beside)+len(kept) == 0 || slices.ContainsFunc(serving, func(m *member) bool { return slices.Contains(plan.stopped, m) }) {
		return nil, fmt.Errorf("%w: %w", driver.ErrStopFirst, obstacle)
	}
	stopped := plan.stopped
	plan.stopped = old.where(func(m *member) bool { return slices.Contains(stopped, m) })
	plan.drained = old.where(func(m *member) bool { return !slices.Contains(stopped, m) })
	return plan, nil
}

// overlapOf returns why a part must not start beside its rivals: the processes of the previous release with its name or ports.
// The sharedPort is nil behind a proxy.
func (d *Driver) overlapOf(spec *driver.Spec, p *driver.Part, rivals members) (*sharedPort, error) {
	deploy := &p.Goal.Deploy
	if plan := deploy.SwitchPlan(); !plan.Overlap {
		return nil, errors.New(plan.Reason)
	}
	if !slices.ContainsFunc(rivals, (*member).running) {
		return nil, errors.New("the previous release does not run this process")
	}
	for _, m := range rivals {
		switch old := &m.part.Goal.Deploy; {
		case isProxied(p) != isProxied(&m.part):
			return nil, errors.New("only one of the releases uses the proxy")
		case old.ListenAddress != deploy.ListenAddress:
			return nil, errors.New("listen_address has changed")
		case !isProxied(p) && !m.sharesPortWith(deploy):
			return nil, errors.New("sharing a port requires an agent running as root on Linux 5.6 or later")
		}
		if err := d.conflictOf(m, spec.Dir, deploy.Health != nil && deploy.Health.HTTP != ""); err != nil {
			return nil, err
		}
	}
	if isProxied(p) {
		return nil, nil
	}
	ports := publicPorts(p)
	checked := checkedPort(spec.Checker(p, p.Env), ports)
	if deploy.Health != nil && checked == 0 {
		return nil, errors.New("the health check does not target one of the release's own ports")
	}
	return findSharedPort(rivals, ports, checked)
}
