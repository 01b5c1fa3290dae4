package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhichChangesOnlyScale(t *testing.T) {
	w := playUnfinished(t, "worker-on=m1 v1")
	for name, c := range map[string]struct {
		change func(*starling.DeploySpec, *starling.Process)
		want   bool
	}{
		"more copies":                  {func(_ *starling.DeploySpec, p *starling.Process) { p.Count = 2 }, true},
		"other machines for a process": {func(_ *starling.DeploySpec, p *starling.Process) { p.Targets = "name == m2" }, true},
		"nothing":                      {func(*starling.DeploySpec, *starling.Process) {}, false},
		"also the command":             {func(_ *starling.DeploySpec, p *starling.Process) { p.Count, p.Run = 2, []string{"rest"} }, false},
		"also the app's targets":       {func(d *starling.DeploySpec, p *starling.Process) { p.Count, d.Targets = 2, "role == web" }, false},
	} {
		spec := w.web().Deploy
		worker := spec.Processes["worker"]
		c.change(&spec, &worker)
		spec.Processes = map[string]starling.Process{"worker": worker}
		wantEqual(t, name, w.fsm.View().OnlyScales("web", spec), c.want)
		wantEqual(t, name+", without a release", w.fsm.View().OnlyScales("other", spec), false)
	}
}

func TestChangeOfScaleRunsNoHooksIfItStillIsOneWhenItStarts(t *testing.T) {
	for name, c := range map[string]struct {
		change, artifact string
		asked, want      bool
	}{
		"a change of scale": {"worker-on=m2", "v1", true, true},
		"not asked for":     {"worker-on=m2", "v1", false, false},
		"other files":       {"worker-on=m2", "v2", true, false},
		"other settings":    {"worker-on=m2 machine-hook", "v1", true, false},
	} {
		w := playUnfinished(t, "region-hook worker-on=m1 v1 "+c.change)
		w.do(TypeSubmit, Submit{ID: "scale", App: "web", Artifact: digestOf(c.artifact), OnlyScales: c.asked})
		d := w.play(t, "roll-out").job("scale")
		wantEqual(t, name, d.OnlyScales, c.want)
		wantEqual(t, name+": without hooks", len(d.Hooks) == 0, c.want)
		wantEqual(t, name+": not held", len(goalOf(t, w.driver, "web").Held) == 0, c.want)
	}
}

func TestFirstDeploymentIsNoChangeOfScale(t *testing.T) {
	w := playUnfinished(t, "v1:queued")
	wantEqual(t, "not asked for", w.job("d1").OnlyScales, false)
	w.play(t, "cancel").do(TypeSubmit, Submit{ID: "scale", App: "web", Artifact: digestOf("v1"), OnlyScales: true})
	wantEqual(t, "asked for", w.do(TypeStart, Start{ID: "scale"}).Deployment.OnlyScales, false)
}
