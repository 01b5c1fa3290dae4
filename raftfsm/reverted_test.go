package raftfsm

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func watchReleases(d *starling.DeploySpec) {
	d.Run, d.Strategy.AutoRevert = []string{"serve"}, true
	d.Port, d.Switch, d.Proxy = 8080, starling.SwitchProxy, &starling.Proxy{Protocol: starling.ProxyHTTP}
	d.Strategy.Traffic = &starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}
}

func playWatched(t *testing.T, story string) *wayBack {
	w := newWayBack(t)
	w.apply(watchReleases)
	return w.play(t, story)
}

// In these stories, v2 fails its watch and v1 is deployed again. An unchecked rollback would then restore v2.
const (
	revertedAfterOthers = "v3 v1 v2 watch-fails done v1"
	onlyRevertedRemains = "v1 v2 watch-fails done v1"
)

func TestRollbackSkipsReleasesThatFailedTheirWatch(t *testing.T) {
	for _, c := range []struct {
		story, command string
		to             uint64
		advice         string
	}{
		{"", "", 0, ""},
		{"v1", "", 0, ""},
		{"v1 v2", "starling rollback web --to 1", 0, ""},
		{"v1 v2 v3:canary", "starling rollback web --to 2", 0, ""},
		{revertedAfterOthers, "starling rollback web --to 1", 1, ""},
		{"v3 v1 v2 watch-fails done v4 watch-fails done v1", "starling rollback web --to 1", 1, ""},
		{"run=a v1 run=b v1 v2 watch-fails done v1", "starling rollback web --to 1", 1, ""},
		{onlyRevertedRemains, "", 0, "release 2 failed while it was watched; to restore it anyway: starling rollback web --to 2"},
	} {
		v := playWatched(t, c.story).fsm.View()
		wantEqual(t, c.story+": command", v.RollbackCommand("web"), c.command)
		p, advice := Submit{App: "web", Rollback: true}, ""
		err := v.SkipReverted(&p, v.Deployment)
		if advised, ok := errors.AsType[*starling.Advised](err); ok && errors.Is(err, starling.ErrConflict) {
			advice = advised.Hint
		} else if err != nil {
			t.Errorf("%s: %v", c.story, err)
		}
		wantEqual(t, c.story+": advice", advice, c.advice)
		wantEqual(t, c.story+": release", p.RollbackTo, c.to)
	}
}

func TestNamedAndRetriedRollbacksSkipNothing(t *testing.T) {
	w := playWatched(t, revertedAfterOthers)
	w.do(TypeSubmit, Submit{ID: "queued", App: "web", Rollback: true, RollbackTo: 1, IdempotencyKey: "used"})
	for name, c := range map[string]struct {
		submit Submit
		want   uint64
	}{
		"no key":          {Submit{App: "web"}, 1},
		"a new key":       {Submit{App: "web", IdempotencyKey: "new"}, 1},
		"a retry":         {Submit{App: "web", IdempotencyKey: "used"}, 0},
		"a named release": {Submit{App: "web", RollbackTo: 3}, 3},
	} {
		v := w.fsm.View()
		wantError(t, name, v.SkipReverted(&c.submit, v.Deployment), nil)
		wantEqual(t, name, c.submit.RollbackTo, c.want)
	}
}

func TestRevertedReleaseIsRefusedBeforeItsAppIsMirrored(t *testing.T) {
	w := playWatched(t, onlyRevertedRemains)
	w.edit(func(t *tx) { drop(t, tableApps, get[starling.App](t.reader, tableApps, byID, strKey("web"))) })
	v := w.fsm.View()
	wantError(t, "rollback", v.SkipReverted(&Submit{App: "web"}, v.Deployment), starling.ErrConflict)
}

func TestWhenAWatchHasRejectedARelease(t *testing.T) {
	type jobs = map[string]*starling.Deployment
	watched := &starling.Deployment{RevertedBy: "back"}
	for name, c := range map[string]struct {
		jobs jobs
		want bool
	}{
		"an unknown deployment": {jobs{}, false},
		"no rollback":           {jobs{"d": {}}, false},
		"an unknown rollback":   {jobs{"d": watched}, false},
		"a successful rollback": {jobs{"d": watched, "back": {Phase: "succeeded"}}, true},
		"a running rollback":    {jobs{"d": watched, "back": {Phase: "rolling_out"}}, true},
		"a preempted rollback":  {jobs{"d": watched, "back": {Phase: "cancelled"}}, true},
		"a failed rollback":     {jobs{"d": watched, "back": {Phase: "failed"}}, false},
		"an undone rollback":    {jobs{"d": watched, "back": {Phase: "cancelled", RevertedTo: digestOf("v2")}}, false},
	} {
		find := func(id string) (*starling.Deployment, bool) { return c.jobs[id], c.jobs[id] != nil }
		wantEqual(t, name, rejectedByWatch(&starling.Release{Deployment: "d"}, find), c.want)
	}
}

func TestRevertReturnsToAPreemptedAutomaticRollback(t *testing.T) {
	for _, c := range []struct{ story, archived, want string }{
		{"v1 v2 v3 watch-fails now", "", "v2"},
		{"v1 v2 v3 watch-fails now", "d3", "v3"},
		{"v1 v2 v3 watch-fails now", "d4", "v3"},
		{"v1 v2 v3 watch-fails", "", "v3"},
		{"v1 v2 v3 watch-fails cancel v4:canary", "", "v3"},
		{"v1 v2 v3 now now", "", "v3"},
		{"v1:canary", "", "nothing"},
	} {
		w := playWatched(t, c.story)
		if c.archived != "" {
			w.archiveJobs(c.archived)
		}
		wantEqual(t, c.story+", archived: "+c.archived, strings.TrimSuffix(w.play(t, "cancel").runs(), " serve"), c.want)
	}
}

func TestRevertIgnoresAnAutomaticRollbackThatSwitchedNoMachine(t *testing.T) {
	w := playWatched(t, "v1")
	w.apply(func(d *starling.DeploySpec) { d.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"migrate"}} })
	w.play(t, "v2:canary").endNextHook("d2", false)
	w.apply(func(d *starling.DeploySpec) { d.Hooks.Deployment = nil })
	wantEqual(t, "running", w.play(t, "done v3 watch-fails now cancel").runs(), "v3 serve")
}

func TestSkippingRevertedReleasesComparesOriginalSettings(t *testing.T) {
	for story, want := range map[string]string{
		revertedAfterOthers: "starling rollback web --to 1",
		"v3 v1 v4 skip-hooks done v2 watch-fails done v1": "starling rollback web --to 1", // release 4 is v1 without its hook, and replaced v4
	} {
		w := playWatched(t, "")
		w.apply(func(d *starling.DeploySpec) {
			d.Hooks.Pre, d.Health = []string{"migrate"}, &starling.Health{Exec: []string{"check"}}
			d.Strategy.MinHealthyTime = starling.Duration(30 * time.Second) // it changes the health check in goals
		})
		wantEqual(t, story, w.play(t, story).fsm.View().RollbackCommand("web"), want)
	}
}

func TestRollbackSkipsReleasesThatAPersonRolledBack(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2 back v1":               "",
		"v3 v1 v2 back v1":            "starling rollback web --to 1",
		"v3 v1 v2 back v1 v4 back v1": "starling rollback web --to 1",
		"v3 v1 v2 back v1 v4 back":    "starling rollback web --to 1",
		"v1 v2 back v3":               "starling rollback web --to 3",
		"v1 v2 v1":                    "starling rollback web --to 2",
		"v1 v2 back v2 v1":            "starling rollback web --to 4",
	} {
		wantEqual(t, story, newWayBack(t).play(t, story).fsm.View().RollbackCommand("web"), want)
	}
}

func TestEventsOfLevel9KeepTheirRollbackCommand(t *testing.T) {
	for story, want := range map[string]string{
		"v3 v1 v2 back v1":  "slow. To roll back, run `starling rollback web --to 3`",
		revertedAfterOthers: "slow. To roll back, run `starling rollback web --to 1`",
		onlyRevertedRemains: "slow",
	} {
		w := newStoredWayBack(t, 9)
		w.apply(watchReleases)
		g, _ := w.play(t, story).fsm.View().Goal("web")
		w.do(TypeUnhealthy, Unhealthy{App: "web", Generation: g.Generation, Reason: "slow"})
		events, _ := w.fsm.View().EventsAfter(0, 0, 1000)
		wantEqual(t, story, events[len(events)-1].Detail, want)
	}
}

func TestQuotaKeepsTheReleaseBeforeOneThatWasRolledBack(t *testing.T) {
	v := newWayBack(t).play(t, "v3 v1 v2 back v1").fsm.View()
	wantEqual(t, "kept", v.rollbackArtifacts("web")[digestOf("v3")], true)
}

func TestRollbackSkipsReleasesByTheirState(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2 v3":                                         "--to 2",
		"v1 v2 v3 v2:canary crash":                         "--to 1",
		"v1 v2 fails abort v3:canary":                      "--to 1",
		"v1 v2 give-up v3":                                 "--to 2", // nothing could replace it
		"v3 v1 v2 v4 back back v1":                         "--to 1",
		"no-traffic no-revert v1:canary done v2 now abort": "--to 1", // the failed rollback is repeated
	} {
		wantEqual(t, story, playTrials(t, story).fsm.View().RollbackCommand("web"), "starling rollback web "+want)
	}
}

func TestRefusedRollbackSaysWhyItSkipsARelease(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2 now done v1":     "release 2 was rolled back; to restore it anyway: starling rollback web --to 2",
		"v1 v2 fails done v1":   "release 2 failed while it was watched; to restore it anyway: starling rollback web --to 2",
		"v1 v2 v3 to=1 done v1": "release 3 was rolled back; to restore it anyway: starling rollback web --to 3",
	} {
		v := playTrials(t, story).fsm.View()
		err := v.SkipReverted(&Submit{App: "web", Rollback: true}, v.Deployment)
		if advised, ok := errors.AsType[*starling.Advised](err); !ok || advised.Hint != want {
			t.Errorf("%s: %v, want %q", story, err, want)
		}
	}
}

func TestRollbackWithCurrentSecretsSkipsAChangeOfSecrets(t *testing.T) {
	for current, want := range map[bool]struct{ release, secretsOf string }{false: {"d2", "d2"}, true: {"d1", "d3"}} {
		w, s := playAtLevel(t, Level, "secret v1 v2 secret v2"), Submit{ID: "back", App: "web", Rollback: true, Preempt: true, CurrentSecrets: current}
		v := w.fsm.View()
		wantEqual(t, "advice", v.RollbackCommand("web"), "starling rollback web --to 2")
		wantError(t, "choice", v.SkipReverted(&s, v.Deployment), nil)
		d := w.do(TypeSubmit, s).Deployment
		wantEqual(t, "restored", d.RollbackOf, want.release)
		wantEqual(t, "secrets", d.Spec.Deploy.SecretVersions, w.job(want.secretsOf).Spec.Deploy.SecretVersions)
	}
}
