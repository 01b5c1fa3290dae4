package bench

import (
	"github.com/starlingdeploy/starling/bench/api"
	"github.com/starlingdeploy/starling/bench/distribute"
	"github.com/starlingdeploy/starling/bench/fleet"
	"github.com/starlingdeploy/starling/bench/image"
	"github.com/starlingdeploy/starling/bench/packing"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/serve"
	"github.com/starlingdeploy/starling/bench/sim"
	"github.com/starlingdeploy/starling/bench/sim/capacity"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/bench/wan"
)

// Scenarios lists them, see package trial.
func Scenarios(env rig.Env) trial.Registry {
	with := func(f func(rig.Env) *trial.Scenario) func() *trial.Scenario {
		return func() *trial.Scenario { return f(env) }
	}
	return trial.Registry{with(packing.ChunkScenario), with(api.SubmitScenario), with(packing.BuildScenario), with(distribute.Scenario), with(wan.Scenario), with(sim.Scenario), with(capacity.Scenario), with(sim.DayScenario), with(api.QueueScenario), with(fleet.Scenario), with(serve.Scenario), with(api.RunawayScenario), with(image.Scenario), with(image.DockerfileScenario), with(sim.TrafficScenario)}
}
