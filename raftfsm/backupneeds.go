package raftfsm

import (
	"reflect"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RestoreNeed is an artifact without which a restored region cannot run an app, or cannot roll it back.
type RestoreNeed struct {
	App      string
	Release  uint64 // its number
	Artifact starling.Digest
	Rollback bool // it is the rollback target
}

// RestoreNeeds lists the running release and the rollback target of each app that is homed here, including stopped apps.
// It omits unfinished deployments that a restore reverts.
func (v View) RestoreNeeds() (needs []RestoreNeed) {
	for _, app := range v.Apps() {
		g, ok := v.Goal(app.Name)
		if !ok || app.Home != v.region {
			continue
		}
		if d, busy := v.UnderWay(app.Name); busy && (d.Spec.Deploy.Strategy.AutoRevert || !g.Stage.AtLeast(starling.StageActivate)) {
			rel, released := v.Release(app.Name)
			if !released {
				continue
			}
			g = &starling.Goal{App: app.Name, Generation: rel.Generation, Deployment: rel.Deployment, Artifact: rel.Artifact, Deploy: rel.Deploy}
		}
		if g.Artifact.IsZero() {
			continue
		}
		needs = append(needs, RestoreNeed{App: app.Name, Release: g.Generation.Number(), Artifact: g.Artifact})
		if target, none := v.releaseBefore(app.Name, g, true); none == nil {
			needs = append(needs, RestoreNeed{app.Name, target.Generation.Number(), target.Artifact, true})
		}
	}
	return needs
}

// SameRecords reports whether nothing but the index, the clock and the StoreFence has changed between two views of one
// state machine. It takes constant time for the tables.
func (v View) SameRecords(other View) bool {
	m := other.meta
	m.Index, m.Clock, m.Store = v.meta.Index, v.meta.Clock, v.meta.Store
	changed := func(table string) bool { return table != tableMeta && v.table(table) != other.table(table) }
	return !slices.ContainsFunc(stored(), changed) && reflect.DeepEqual(m, v.meta)
}
