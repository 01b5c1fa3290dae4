package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// maxOriginSteps bounds the rollbacks and orders between a deployment and the one that brought its release.
const maxOriginSteps = 64

// specComparer compares deployments by the settings that users wrote. The stored spec of a rollback or an order
// differs from those: servers remove its waves, checks and hooks, and a stop has no targets.
type specComparer struct {
	find func(id string) (*starling.Deployment, bool)
	read map[string]*starling.Deployment // nil for a pruned record; reading the archive is slow
}

func (s *Service) newSpecComparer(v raftfsm.View, known ...*starling.Deployment) *specComparer {
	c := &specComparer{
		find: func(id string) (*starling.Deployment, bool) { return s.replica.FindDeployment(v, id) },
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
		return f.Field == "deploy.targets" || strings.HasPrefix(f.Field, "deploy.strategy.") || strings.HasPrefix(f.Field, "deploy.hooks.")
	})
}

// writtenSpec returns the spec with which d's release was first deployed, with the latest targets, because a rollback
// keeps those. If that deployment is not found, it returns d's stored spec and false.
func (c *specComparer) writtenSpec(d *starling.Deployment) (*starling.App, bool) {
	origin, targets := d, starling.StoppedTargets
	for step := 0; origin != nil && step < maxOriginSteps; step++ {
		if targets == starling.StoppedTargets {
			targets = origin.Spec.Deploy.Targets
		}
		if origin.RollbackOf == "" && origin.Order == "" {
			spec := origin.Spec
			spec.Deploy.Targets = targets
			return &spec, true
		}
		origin = c.deployment(cmp.Or(origin.RollbackOf, origin.Repeats))
	}
	return &d.Spec, false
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
