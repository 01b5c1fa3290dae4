package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPlanShowsOnlyWhatApplies(t *testing.T) {
	const regions, stages = "REGION|MACHINES|ABSENT|HOLD IT|PLACED|STOP IT", "STAGE|ABOUT|FROM"
	p := &starling.Plan{App: "web", ID: digestA, User: "www", Bytes: starling.PlanBytes{Artifact: 2, New: 1, Basis: "known"}}
	p.Strategy = starling.Strategy{Gate: "all", Waves: []string{"1", "100%"}, Bake: starling.Duration(time.Second), MaxFailed: "0%"}
	const bytes, strategy = "  bytes: artifact 2 B, new on each machine 1 B (known)", "  strategy: gate all, waves 1 100%, bake 1s, max_failed 0%"
	wantRows(t, piped.Plan(p), "web: the running release; nothing is running yet", "  nothing would change", bytes, strategy, "  runs as: user www",
		"  hash: "+digestA.String(), "", regions, "", stages, "total|0s|")

	p.Change, p.ChangedTo, p.Revision, p.Leaving = true, digestB, 7, 1
	p.Previous, p.Promotion = starling.PlanRelease{Artifact: digestB, Generation: release(4)}, &starling.Promotion{Environment: "test", Release: 2}
	p.Image, p.ImageDigest, p.ImageInfo = "nginx", digestB, &starling.ImageInfo{Layers: 3, LayerBytes: 4}
	p.Copies, p.Strategy.MaxUnavailable, p.TotalMS = &starling.Copies{State: starling.CopiesLost}, "2", 21
	p.Switches = []starling.SwitchPlan{{Method: "proxy", Overlap: true, Reason: "set", Connections: "served"}, {Process: "jobs", Method: "stop", Reason: "alone", Connections: "refused"}}
	p.Regions = []starling.PlanRegion{{Name: "eu", Machines: 4, Absent: 3, Held: 2, Placed: true, Leaving: 1}, {Name: "us"}, {Name: "ap", Machines: -1}, {Name: "sa", Machines: -1, Placed: true}}
	for i, basis := range []string{"app", "all", "spec", "links", "queue", "none"} {
		p.Stages = append(p.Stages, starling.StageEstimate{Stage: basis, MS: int64(i + 1), Of: 9, Basis: basis})
	}
	p.Changes, p.WaitsFor, p.Warnings = []starling.FieldChange{{Field: "f", Old: "1"}}, []starling.PlanWait{{Text: "approval"}}, []string{"careful"}
	wantRows(t, piped.Plan(p), "web: image nginx, to be imported, proven in test as release 2; replaces release 4, artifact bb0000000000",
		"  the app's spec has changed since this was submitted (it is at revision 7): this deployment continues with its original spec",
		"  machines that would stop the app because they are no longer targets: 1", "  image: nginx@"+digestB.String(), "  layers: 3, 4 B in the registry",
		bytes, "  files: gone", strategy+", max_unavailable 2", "  runs as: user www",
		"  switch: proxy, releases overlap (set); served", "  switch: process jobs: stop, the previous release stops first (alone); refused",
		"  hash: "+digestA.String(), "", regions, "eu|4|3|2|true|1", "us|0|0|0|false|0", "ap|no answer|-|-|false|-", "sa|no answer|-|-|true|-", "", stages,
		"app|1ms|the app's last 9", "all|2ms|the last 9 of all apps", "spec|3ms|the spec", "links|4ms|measured throughput", "queue|5ms|the builds ahead of it", "none|6ms|no data",
		"total|21ms|", "  f: 1 → (not set)", "waits for: approval", "warning: careful")
}

func TestPlanNamesItsVersionAndUser(t *testing.T) {
	for want, p := range map[string]starling.Plan{
		"commit 0123456789ab, artifact aa0000000000": {SHA: shaA, Artifact: digestA},
		"artifact aa0000000000":                      {Image: "nginx", Artifact: digestA},
		"main, to be resolved and built":             {Ref: "main"},
		"commit 0123456789ab, to be built":           {Ref: "main", SHA: shaA},
	} {
		wantText(t, plannedVersion(&p), want)
	}
	for want, p := range map[string]starling.Plan{
		"the container's user, which has no privileges on the host":                                   {Container: true, User: "www"},
		"the app's own user, or the agent's where that is not root or sets machine.app_users = false": {},
		"a dedicated unprivileged user (machines: 2), user root (machines: 1)":                        {Users: map[string]int{"root": 1, starling.OwnUser: 2}},
	} {
		wantText(t, runsAs(&p), want)
	}
}

func TestChangesAreColouredAndShortened(t *testing.T) {
	long := strings.Repeat("x", 201)
	wantLines(t, Style{Colour: true}.Changes([]starling.FieldChange{{Field: "f", Old: long[:200], New: long}}),
		"  f: \x1b[31m"+long[:200]+"\x1b[0m → \x1b[32m"+starling.Clip(long, 200)+"\x1b[0m")
}

func TestAFirstPlanListsNoSettingsOnATerminal(t *testing.T) {
	p := &starling.Plan{Changes: []starling.FieldChange{{Field: "deploy.run", New: "x"}}}
	lists := func(s Style) bool { return strings.Contains(s.Plan(p), "deploy.run") }
	if lists(Style{Terminal: true}) || !lists(Style{}) {
		t.Error("only the piped plan must list them")
	}
	if p.Previous.Artifact = (starling.Digest{1}); !lists(Style{Terminal: true}) {
		t.Error("a later plan must list its changes")
	}
}
