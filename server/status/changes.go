package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// maxOriginSteps bounds the rollbacks and orders between a deployment and the one that brought its release.
const maxOriginSteps = 64

// specComparer compares deployments by the settings that users wrote. The stored spec of a rollback or an order
// differs from those: servers remove its waves, checks and hooks, and a stop has no targets.
type specComparer struct {
	find     func(id string) (*starling.Deployment, bool)
	previous func(d *starling.Deployment) string // the ID of the app's deployment before d, or ""
	read     map[string]*starling.Deployment     // nil for a pruned record; reading the archive is slow
}

func (s *Service) newSpecComparer(v raftfsm.View, known ...*starling.Deployment) *specComparer {
	c := &specComparer{
		find: func(id string) (*starling.Deployment, bool) { return s.replica.FindDeployment(v, id) },
		previous: func(d *starling.Deployment) string {
			switch before := v.History(starling.DeploymentFilter{App: d.App, Before: d.ID, Limit: 1}); {
			case len(before) == 0:
				return ""
			case before[0].Deployment != nil:
				return before[0].Deployment.ID
			default:
				return before[0].Head.ID
			}
		},
		read: map[string]*starling.Deployment{},
	}
	for _, d := range known {
		c.read[d.ID] = d
	}
	return c
}

func (c *specComparer) changes(from, to *starling.Deployment) []starling.FieldChange {
	before, exactBefore := c.writtenSpec(from)
	after, exactAfter := c.writtenSpec(to)
	changes := starling.DiffSpecs(before, after)
	if exactBefore && exactAfter {
		return changes
	}
	return slices.DeleteFunc(changes, func(f starling.FieldChange) bool {
		return f.Field == "deploy.targets" || strings.HasPrefix(f.Field, "deploy.strategy.") || strings.HasPrefix(f.Field, "deploy.hooks.") ||
			f.Field == "deploy.sticky" || hostsFieldRE().MatchString(f.Field)
	})
}

var hostsFieldRE = lazyregexp.New(`^deploy\.(?:processes\.[^.]+\.)?hosts$`)

// writtenSpec returns the settings that apply after d. A rollback or an order has those with which its release was first
// deployed, its own targets and secret versions, and what the app's last ordinary deployment had for all that a rollback
// does not restore. If one of these deployments is not found, it returns d's stored spec and false.
func (c *specComparer) writtenSpec(d *starling.Deployment) (*starling.App, bool) {
	targets := d.Spec.Deploy.Targets
	origin := c.ordinary(d, func(d *starling.Deployment) string {
		id := cmp.Or(d.RollbackOf, d.Repeats)
		if of := c.deployment(id); of != nil && targets == starling.StoppedTargets {
			targets = of.Spec.Deploy.Targets
		}
		return id
	})
	last := c.ordinary(d, c.previous)
	if origin == nil || last == nil {
		return &d.Spec, false
	}
	spec := last.Spec
	spec.Build, spec.Deploy = origin.Spec.Build, restoredSettings(origin.Spec.Deploy, &last.Spec.Deploy)
	spec.Deploy.Targets, spec.Deploy.SecretVersions = targets, d.Spec.Deploy.SecretVersions
	spec.Deploy.KeepProcessTargets(&d.Spec.Deploy)
	return &spec, true
}

// ordinary follows next from d to the first deployment that is neither a rollback nor an order. It returns nil if it finds none.
func (c *specComparer) ordinary(d *starling.Deployment, next func(*starling.Deployment) string) *starling.Deployment {
	for step := 0; d != nil && step < maxOriginSteps; step++ {
		if d.Kind() == starling.KindDeploy {
			return d
		}
		d = c.deployment(next(d))
	}
	return nil
}

// restoredSettings returns a release's settings with those of current that a rollback keeps: the ingress, the approvers
// and the limits on availability.
func restoredSettings(release starling.DeploySpec, current *starling.DeploySpec) starling.DeploySpec {
	s := release.WithAvailabilityOf(current)
	s.Strategy.ProgressDeadline = release.Strategy.ProgressDeadline // only servers have extended it
	if release.Strategy.Approvers != nil || current.Strategy.Approvers != nil {
		s.Strategy.Approval, s.Strategy.Approvers = current.Strategy.Approval, current.Strategy.Approvers
	}
	s.Hosts, s.Sticky, s.Processes = current.Hosts, current.Sticky, maps.Clone(s.Processes)
	for name, p := range s.Processes {
		p.Hosts = current.Processes[name].Hosts
		s.Processes[name] = p
	}
	return s
}

func (c *specComparer) deployment(id string) *starling.Deployment {
	if _, asked := c.read[id]; !asked && id != "" {
		c.read[id] = nil
		if d, ok := c.find(id); ok {
			c.read[id] = d
		}
	}
	return c.read[id]
}
