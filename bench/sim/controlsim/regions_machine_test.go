package controlsim_test

import (
	"encoding/json"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/bench/sim/controlsim"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// installed is the plane.Host of one app on a machine of a federation. Only a missing secret delays its work.
type installed struct {
	federation *federation
	machine    *machine
	app        controlsim.App
	tasks      tasks
	runs       modelRelease
	data       []int // serial numbers of the apps that have written to the data directory
}

func (f *federation) newInstalled(m *machine) *installed {
	in := &installed{federation: f, machine: m}
	in.app = controlsim.App{Node: m.Node, Host: in}
	return in
}

func (in *installed) follow(g *starling.Goal) {
	in.app.Offer(g, appstate.Standing{Cordoned: in.machine.record.Cordoned})
	in.tasks.poll()
}

func (in *installed) Now() time.Time { return in.federation.now }

func (in *installed) Await(work appstate.Effect, done func()) {
	in.tasks.add(func() bool {
		e, activates := work.(appstate.Activate)
		return !activates || in.releaseOf(e.Goal) != nil
	}, done)
}

// releaseOf returns nil while the region lacks the goal's secret.
func (in *installed) releaseOf(g *starling.Goal) *modelRelease {
	secret, ok := in.machine.region.fsm.View().Secret(g.App, secretName, g.Deploy.SecretVersions[secretName])
	if !ok {
		return nil
	}
	r := in.federation.builds[g.Artifact]
	in.federation.must(json.Unmarshal(secret.Sealed, &r.secret))
	return &r
}

func (in *installed) Perform(work appstate.Effect) *appstate.Problem {
	f := in.federation
	f.active = true
	switch e := work.(type) {
	case appstate.Activate:
		next := *in.releaseOf(e.Goal)
		if next != in.runs {
			f.onSwitch(in.machine, e.Goal.App, next)
		}
		in.runs, in.data = next, append(in.data, next.app)
	case appstate.Stop:
		in.runs = modelRelease{}
	case appstate.Purge:
		if e.Goal.Wipe {
			f.onWipe(in.machine, in.data)
		}
		if e.Goal.Wipe || e.Goal.Lineage.SetAside != "" {
			in.data = nil
		}
	}
	return nil
}

func (in *installed) Report(r starling.MachineReport) {
	_, err := in.machine.region.tally.Record(r, in.Now())
	in.federation.must(err)
}
