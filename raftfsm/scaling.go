package raftfsm

import (
	"bytes"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelProcessTargets covers starling.Process.Targets, and Submit.OnlyScales.
const LevelProcessTargets = 10

// OnlyScales reports whether a spec differs from the app's newest release, but only in what starling.DeploySpec.WithoutScale clears.
func (r reader) OnlyScales(app string, spec starling.DeploySpec) bool {
	rel := r.release(app)
	if rel == nil || rel.Deploy.Targets != spec.Targets {
		return false
	}
	released := r.withOriginalHooks(app, rel.Restores, rel.Deploy)
	same := func(a, b starling.DeploySpec) bool { return bytes.Equal(runtimeSettings(a), runtimeSettings(b)) }
	differs := !same(released, spec) || !released.SameProcessTargets(&spec)
	return differs && same(released.WithoutScale(), spec.WithoutScale())
}
